// Any bytes as a reply of the Kubernetes API, a kubeconfig, a resource, a pod and a stored state. No accepted resource names a
// command, a file or a variable of the host.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "control/operator/api_state.h"
#include "control/operator/pod_cluster.h"
#include "core/platform/environment.h"
#include "planning/fleet/fleet.h"

using namespace tideline;
using namespace tideline::fleet_operator;

namespace {

void require(bool holds) {
  if (!holds) std::abort();
}

void read_as_task(const Json& resource) {
  const auto entry = read_task_spec(resource, "");
  if (!entry) return;
  const auto cluster_of = [](const std::string&) {
    return parse_cluster("nodes: [{name: gw, tier: edge, address: 'gw:1'}]", "c");
  };
  const auto read =
      fleet::parse_fleet(fleet_file_text(Json::object(), {"{name: m, file: m.onnx}"}, {kube::text_of(*entry)}), "f", cluster_of);
  if (!read) return;
  using Origin = fleet::FrameOrigin::Kind;
  using Sink = answers::AnswerSink::Kind;
  for (const fleet::FleetTask& task : read->tasks) {
    require(task.frames.kind != Origin::kCommand && task.frames.kind != Origin::kListen && !has_variables(task.frames.text));
    require(task.frames.kind != Origin::kAddress || task.frames.text.find("://") <= 5);
    for (const answers::AnswerSink& sink : task.answers) {
      require((sink.kind == Sink::kMqtt || sink.kind == Sink::kPost) && !has_variables(sink.target));
      require(sink.password_file.empty() && sink.token_file.empty() && sink.ca_file.empty() && sink.certificate_file.empty() &&
              sink.key_file.empty());
    }
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  (void)kube::WatchDecoder().add(text);
  (void)kube::parse_kubeconfig(text, "config");
  if (const auto state = parse_api_state(text)) {
    const auto again = parse_api_state(write_api_state(*state));
    require(again && *again == *state);
  }
  const auto object = kube::parse_object(text);
  if (!object) return 0;
  (void)kube::parse_list_page(*object);
  read_as_task(*object);
  const auto spec = read_fleet_spec(kube::value_at(*object, {"spec"}), "");
  const bool is_fleet = spec && check_nodes_and_links(*spec);
  (void)pod_cluster(is_fleet ? *spec : FleetSpec(), {std::make_shared<const Json>(trim_pod(*object))}, Json::array());
  return 0;
}
