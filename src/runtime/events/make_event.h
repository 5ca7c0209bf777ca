// From a request and its response to an event. Pure but for the wall clock; thread-safe.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/base/units.h"
#include "core/endpoints/answer_sink.h"
#include "core/endpoints/zone.h"
#include "runtime/events/decode_result.h"
#include "runtime/events/model_signature.h"
#include "runtime/executors/executor.h"
#include "runtime/sinks/event.h"
#include "runtime/sinks/event_filter.h"

namespace tideline {

// What all events of one source of one task have in common. Make it once.
struct EventSource {
  std::string task = {};
  std::string source = {};  // the node that has the frames
  ModelSignature signature = {};
  std::vector<answers::AnswerSink> sinks = {};  // those of the publisher that get its events
  bool has_whole_frames = true;                 // false: requests hold only the header of a frame, which gives its size
  std::vector<Zone> zones = {};
  // Its frames are those of one camera or video, so boxes are always tracked. Others are tracked only for zones and visits.
  bool is_camera = false;
  // On a node, a task may add a filter to a sink that has none. By position in `sinks`: that filter, with its state.
  std::vector<std::shared_ptr<answers::EventFilter>> added_filters = {};
  std::vector<std::string> classes = {};  // of the boxes that events keep; empty: all
};

// The images of a request, at the size that the camera took them.
std::vector<SeenPicture> pictures_of(const ModelSignature& signature, const InferRequest& request);

// The frame is request.frame.snapshot, else among request.inputs; both may be null. Where frame.taken_ms is 0, the time is
// `latency` ago. `with_picture`: the event gets the frame, if it is whole and a single image.
answers::Event make_event(const EventSource& from, const InferRequest& request, const InferResponse& response, Millis latency,
                          std::string id, bool with_picture = false);

}  // namespace tideline
