// The sink for an MQTT broker: events with QoS 1, and beside them the retained messages of docs/formats/events.md.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "runtime/sinks/route.h"
#include "runtime/sinks/sink.h"
#include "runtime/sinks/site_id.h"
#include "runtime/sinks/task_states.h"

namespace tideline::answers {

struct MqttSinkSettings {
  // They share broker, credentials and topic; filters, `picture` and `home_assistant` may differ. Not empty.
  std::vector<AnswerSink> entries;
  std::vector<Route> routes;  // `sink` is an index into `entries`
  bool is_site = false;       // as in OutletOptions
  std::shared_ptr<DiscoveryIds> discovery_ids;
  std::string node = {};                                                     // as in OutletOptions
  std::function<std::map<std::string, SourceAccount>()> accounts = nullptr;  // the same
  // With a name, the site has its own status under site_topic_of(). Entries with `home_assistant` also publish their states
  // there, and discovery refers only to these.
  SiteId site_id = {};
};

// The topic template with "PREFIX/sites/ID" in place of PREFIX; `topic` itself if the id is empty.
std::string site_topic_of(const std::string& topic, const std::string& site_id);

// "PREFIX/status", where PREFIX is the topic template before its first placeholder.
std::string status_topic_of(const std::string& topic);

// As the other sinks in sink.h. kInvalidArgument also for a task whose events would go to the status topic.
Result<std::unique_ptr<Sink>> open_mqtt_sink(MqttSinkSettings settings, SinkHealth& health);
// Gives such a sink other entries and routes while it delivers. Nothing is published about the tasks that stay. REQUIRES: the
// other settings are the same, and so is whether any entry has `home_assistant`. Not concurrently with Sink::observe().
void update_mqtt_sink(Sink& sink, MqttSinkSettings settings);

}  // namespace tideline::answers
