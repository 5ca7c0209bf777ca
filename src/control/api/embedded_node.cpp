#include "control/api/embedded_node.h"

#include <algorithm>

#include "node/daemon/node.h"
#include "planning/cluster/this_machine.h"

namespace tideline {

EmbeddedNode::EmbeddedNode(TempFolder folder, std::unique_ptr<Engine> engine)
    : folder_(std::move(folder)), engine_(std::move(engine)), transport_(make_loopback_transport()), cluster_(this_machine()) {}

EmbeddedNode::~EmbeddedNode() = default;

Result<std::unique_ptr<EmbeddedNode>> EmbeddedNode::start(const EngineChoice& given) {
  EngineOptions engine = given.options;
  if (engine.is_elastic) engine.threads = 1;
  TIDELINE_TRY(TempFolder folder, TempFolder::make("tideline-gates"));
  TIDELINE_TRY(std::unique_ptr<Engine> made, make_engine(engine, given.device));
  std::unique_ptr<EmbeddedNode> node(new EmbeddedNode(std::move(folder), std::move(made)));
  const Node& self = node->cluster_.nodes.front();
  NodeOptions options;
  options.name = self.name;
  options.listen = {self.host, self.port};
  options.store_folder = node->folder_.path();
  options.workers = std::max(engine.concurrent_runs, given.is_cpu() ? allowed_cores() / engine.threads : 1);
  options.uses_idle_cores = engine.is_elastic;
  TIDELINE_TRY(node->server_, NodeServer::start(options, node->transport(), node->transport(), *node->engine_));
  return node;
}

Plan EmbeddedNode::plan_of(const Chain& chain) const {
  Plan plan{.model_sha256 = chain.model_sha256, .chain_sha256 = chain.sha256};
  plan.route = {cluster_.nodes.front().name};
  plan.segments = {{.node = plan.route.front(), .last_block = chain.block_count() - 1}};
  return plan;
}

}  // namespace tideline
