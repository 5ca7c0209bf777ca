#include "models/cores/shared_graph.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/mutex.h"
#include "models/cores/elastic_session.h"
#include "models/engine/load_streamed.h"
#include "models/model/stored_tensors.h"

namespace tideline::cores {
namespace {

// What a graph computes, apart from its weights.
struct GraphInterface {
  std::string key;
  std::map<std::string, onnx::TypeProto::Tensor> inputs;

  // Whether it takes every request that `other` does.
  bool covers(const GraphInterface& other) const {
    const auto takes_size = [](const auto& own, const auto& wanted) {
      return !own.has_dim_value() || (wanted.has_dim_value() && wanted.dim_value() == own.dim_value());
    };
    return key == other.key && std::ranges::equal(inputs, other.inputs, [&](const auto& own, const auto& wanted) {
             return own.first == wanted.first && own.second.has_shape() == wanted.second.has_shape() &&
                    std::ranges::equal(own.second.shape().dim(), wanted.second.shape().dim(), takes_size);
           });
  }
};

Result<GraphInterface> interface_of(const Sha256& model, const ByteSource& onnx, const EngineChoice& engine) {
  TIDELINE_TRY(const onnx::ModelProto parsed, parse_without_weights(onnx));
  const onnx::GraphProto& graph = parsed.graph();
  // A whole file and a range of blocks list them in different orders. A constant's node names the place of its data.
  std::set<std::string> parts;
  for (const onnx::NodeProto& node : graph.node())
    if (node.op_type() != "Constant") parts.insert(sha256(node.SerializeAsString()).hex());
  for (const onnx::ValueInfoProto& output : graph.output()) parts.insert(sha256(output.name()).hex());
  GraphInterface made{.key = fmt::format("{} {} {} {}", model.hex(), engine.is_cpu() ? "" : engine.device, engine.uses_bfloat16,
                                         sha256(fmt::format("{}", fmt::join(parts, ""))).hex()),
                      .inputs = {}};
  for (const onnx::ValueInfoProto& input : graph.input()) made.inputs[input.name()] = input.type().tensor_type();
  for (const onnx::TensorProto& weight : graph.initializer()) made.inputs.erase(weight.name());
  return made;
}

struct LoadedGraph {
  std::shared_ptr<Engine> engine;  // outlives the session
  std::unique_ptr<Session> session;
};

// The sessions of one graph. An engine fixes the threads of a session, so there is one for each number.
class GraphCopies {
 public:
  GraphCopies(GraphInterface interface, ByteSource onnx) : interface_(std::move(interface)), onnx_(std::move(onnx)) {}
  const GraphInterface& interface() const { return interface_; }
  // The earlier bytes may refer to a file that has been overwritten with the same model.
  void read_from(ByteSource onnx) {
    const MutexLock lock(mutex_);
    onnx_ = std::move(onnx);
  }

  Result<std::shared_ptr<LoadedGraph>> load(const std::shared_ptr<Engine>& engine, const EngineOptions& given,
                                            const SessionOptions& options) {
    const int threads = options.threads > 0 ? options.threads : given.threads;
    const std::pair kind(threads, options.threads > 0 || (threads == 1 && engine->device() == "cpu") ? 1 : given.concurrent_runs);
    // Held while loading, so that two callers do not load the same.
    const MutexLock lock(mutex_);
    if (std::shared_ptr<LoadedGraph> known = loaded_[kind].lock()) return known;
    TIDELINE_TRY(std::unique_ptr<Session> session, load_streamed(*engine, onnx_, options));
    auto graph = std::make_shared<LoadedGraph>(LoadedGraph{engine, std::move(session)});
    loaded_[kind] = graph;
    return graph;
  }

 private:
  const GraphInterface interface_;
  Mutex mutex_;
  ByteSource onnx_ TIDELINE_GUARDED_BY(mutex_);
  std::map<std::pair<int, int>, std::weak_ptr<LoadedGraph>> loaded_
      TIDELINE_GUARDED_BY(mutex_);  // by threads and concurrent runs
};

std::shared_ptr<GraphCopies> copies_for(const GraphInterface& interface, const ByteSource& onnx) {
  static Mutex mutex;
  static std::vector<std::weak_ptr<GraphCopies>> all;
  const MutexLock lock(mutex);
  std::erase_if(all, [](const auto& each) { return each.expired(); });
  for (const auto& each : all)
    if (std::shared_ptr<GraphCopies> copies = each.lock(); copies && copies->interface().covers(interface)) return copies;
  auto copies = std::make_shared<GraphCopies>(interface, onnx);
  all.push_back(copies);
  return copies;
}

class SharedSession final : public Session {
 public:
  SharedSession(std::shared_ptr<GraphCopies> copies, std::shared_ptr<LoadedGraph> graph)
      : copies_(std::move(copies)), graph_(std::move(graph)) {}

  const std::vector<TensorSpec>& inputs() const override { return graph_->session->inputs(); }
  const std::vector<TensorSpec>& outputs() const override { return graph_->session->outputs(); }
  Status run(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const RunOptions& options) override {
    return graph_->session->run(inputs, outputs, options);
  }
  Result<std::vector<KernelTime>> kernel_times() override { return graph_->session->kernel_times(); }

 private:
  const std::shared_ptr<GraphCopies> copies_;  // keeps it known to later callers
  const std::shared_ptr<LoadedGraph> graph_;
};

}  // namespace

Result<std::unique_ptr<Session>> open_shared_graph(const Sha256& model, const ByteSource& onnx, const EngineChoice& engine,
                                                   const CancelToken& cancel) {
  TIDELINE_TRY(const std::shared_ptr<Engine> made, make_chosen_engine(engine));
  TIDELINE_TRY(const GraphInterface interface, interface_of(model, onnx, engine));
  const std::shared_ptr<GraphCopies> copies = copies_for(interface, onnx);
  if (interface.covers(copies->interface())) copies->read_from(onnx);
  const auto load = [made, copies, given = engine.options](const SessionOptions& options) -> Result<std::unique_ptr<Session>> {
    TIDELINE_TRY(std::shared_ptr<LoadedGraph> graph, copies->load(made, given, options));
    return std::unique_ptr<Session>(std::make_unique<SharedSession>(copies, std::move(graph)));
  };
  const SessionOptions first{.deadline = std::nullopt, .cancel = &cancel};
  if (!engine.options.is_elastic || made->threads() == 1) return load(first);
  // Most programs send one request at a time, and so never need a second copy.
  const ElasticSession::Options options{
      .cores = made->threads(), .start = ElasticSession::Start::kWide, .bytes = onnx.size(), .load = load};
  TIDELINE_TRY(std::unique_ptr<Session> session, ElasticSession::open(options, first));
  return session;
}

}  // namespace tideline::cores
