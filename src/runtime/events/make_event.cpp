#include "runtime/events/make_event.h"

#include <cmath>
#include <utility>

#include "core/base/text.h"
#include "core/platform/wall_time.h"
#include "runtime/camera/picture_head.h"

namespace tideline {
namespace {

constexpr std::size_t kWhyBytesMax = 300;

}  // namespace

std::vector<SeenPicture> pictures_of(const ModelSignature& signature, const InferRequest& request) {
  if (request.frame.snapshot) return seen_pictures_in(signature, std::as_bytes(std::span(*request.frame.snapshot)));
  return request.inputs ? seen_pictures(signature, *request.inputs) : std::vector<SeenPicture>();
}

answers::Event make_event(const EventSource& from, const InferRequest& request, const InferResponse& response, Millis latency,
                          std::string id, bool with_picture) {
  const FrameInfo& frame = request.frame;
  const std::vector<SeenPicture> pictures = pictures_of(from.signature, request);
  answers::Event event;
  event.id = std::move(id);
  event.task = from.task;
  event.source = from.source;
  event.is_time_estimated = frame.is_time_estimated;
  event.taken_ms = frame.taken_ms != 0 ? frame.taken_ms : wall_ms() - static_cast<std::int64_t>(latency.count());
  event.number = frame.number;
  event.sensor = frame.source;
  event.file = frame.file;
  event.position_ms = frame.position_ms;
  event.latency = Millis(std::round(latency.count() * 100) / 100);
  for (const StageReport& stage : response.stages)
    if (event.nodes.empty() || event.nodes.back() != stage.node) event.nodes.push_back(stage.node);
  event.origin = response.origin;
  event.model_hash = from.signature.hash;
  event.is_multi_label = is_multi_label(from.signature);
  for (const MissingNode& missing : response.missing)
    event.missing.push_back({missing.node, printable(missing.why, kWhyBytesMax)});
  // Filters then see the scores that consumers read: 0.7 as a float is below a threshold of 0.7.
  ModelResult result =
      with_second_results(rounded(decode_result(from.signature, response.outputs, pictures)), response.second.get());
  if (!from.classes.empty()) answers::keep_classes(from.classes, result);
  event.result = std::make_shared<const ModelResult>(std::move(result));
  event.line = answers::event_json(event);
  // A frame that was scaled before anybody wanted its image has only a head.
  if (with_picture && from.has_whole_frames && !(frame.snapshot && camera::is_picture_head(*frame.snapshot)) &&
      pictures.size() == 1 && !pictures[0].bytes.empty()) {
    const std::span<const std::byte> file = pictures[0].bytes;
    const bool is_snapshot = frame.snapshot && frame.snapshot->size() == file.size();
    event.picture = is_snapshot ? frame.snapshot
                                : std::make_shared<const std::string>(reinterpret_cast<const char*>(file.data()), file.size());
    event.orientation = pictures[0].orientation;
  }
  return event;
}

}  // namespace tideline
