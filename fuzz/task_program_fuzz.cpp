// The bytes as each message of task.proto. An accepted program reads back equal, and accepted details can be written as an event.
#include "runtime/events/task_program.h"

#include <cstdint>
#include <cstdlib>

#include "runtime/events/make_event.h"
#include "runtime/events/result_details.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto bytes = std::as_bytes(std::span(data, size));
  if (const auto program = parse_task_program({reinterpret_cast<const char*>(data), size})) {
    const std::string written = write_task_program(*program);
    const auto again = parse_task_program(written);
    if (!again || write_task_program(*again) != written) std::abort();
    if (program->two_party) (void)private_run_of(*program->two_party, "gateway");
  }
  if (const auto report = read_check_report(bytes))
    for (const MeasuredAgreement& breach : report->breaches)
      if (breach.text().find('\n') != std::string::npos) std::abort();
  FrameCounts counts;
  read_source_counts(bytes, counts);
  if (counts.readings && series::to_json_text(*counts.readings).empty()) std::abort();

  InferRequest request;
  InferResponse response;
  if (!read_result_details(bytes, request.frame, response)) return 0;
  answers::Event event = make_event({.task = "door"}, request, response, Millis(1), "1-0");
  const Detections boxes{.frames = {{.boxes = std::vector<Detection>(4)}}};
  event.result = std::make_shared<const ModelResult>(with_second_results(boxes, response.second.get()));
  if (answers::event_json(event).find('\n') != std::string::npos) std::abort();
  return 0;
}
