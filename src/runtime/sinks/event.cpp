#include "runtime/sinks/event.h"

#include "core/base/check.h"
#include "core/platform/wall_time.h"
#include "net/results/result_json.h"
#include "runtime/sinks/event_json.h"

namespace tideline::answers {

std::string event_json(const Event& event) {
  TIDELINE_CHECK(event.result != nullptr);
  Json json{{"id", event.id}};
  if (!event.task.empty()) {
    json["task"] = event.task;
    json["source"] = event.source;
  }
  json["time"] = time_text(event.taken_ms);
  json["number"] = event.number;
  if (event.latency) json["latency_ms"] = event.latency->count();
  json["nodes"] = event.nodes;
  add_origin(event.origin, json);
  for (const Event::Missing& missing : event.missing) json["missing"].push_back({{"node", missing.node}, {"why", missing.why}});
  json["answer"] = result_json(*event.result);
  return write_json(json);
}

}  // namespace tideline::answers
