#include "control/coordinator/retired_results.h"

#include <algorithm>
#include <utility>

#include <fcntl.h>
#include <sys/stat.h>

#include "control/coordinator/result_format.h"
#include "models/output/output_steps.h"
#include "runtime/multiview/group_model.h"
#include "runtime/multiview/group_program.h"

namespace tideline::fleet {
namespace {

// The files of a site that was copied are all new, in any order.
constexpr std::int64_t kCopySeconds = 5;

// What GroupAnswers computes from an exit's scores, without the model.
Result<std::vector<Tensor>> group_outputs(const ResultFormat& format, const RunAnswer& result) {
  const GroupExit exit{.output = "", .rule = std::nullopt, .has_softmax = format.is_probability[result.ending]};
  TIDELINE_TRY(const std::vector<double> probabilities, class_probabilities(exit, view(result.outputs.front())));
  const std::vector<float> row(probabilities.begin(), probabilities.end());
  Buffer numbers = Buffer::copy_of(std::as_bytes(std::span(row)));
  std::vector<Tensor> tensors;
  tensors.push_back({{"probabilities", DType::kFloat32, {1, static_cast<std::int64_t>(row.size())}}, std::move(numbers)});
  for (const OutputStep& step : format.steps) {
    std::vector<TensorView> views;
    for (const Tensor& tensor : tensors) views.push_back(view(tensor));
    TIDELINE_TRY(tensors, run_output_step(step, views));
    for (std::size_t i = 0; i < tensors.size(); ++i) tensors[i].spec.name = output_name(step.kind, i);
  }
  return tensors;
}

class RetiredResults final : public SiteStreams::Listener {
 public:
  RetiredResults(EventSource events, ResultFormat format, std::shared_ptr<EventPublisher> publisher, RequestSink sink)
      : events_(std::move(events)), format_(std::move(format)), publisher_(std::move(publisher)), sink_(std::move(sink)) {}

  Status take(std::uint64_t run, const wire::StreamAnswer& answer, std::span<const std::byte> payload) override {
    const bool is_group = !format_.devices.empty();
    if (!is_group) count_unanswered(answer, sink_);
    if (answer.failed > 0) return {};
    TIDELINE_TRY(StoredResult stored, read_stored_result(answer, payload, format_));
    InferResponse& result = stored.response;
    if (is_group) {
      TIDELINE_TRY(result.outputs, group_outputs(format_, result));
      std::erase_if(result.stages, [](const StageReport& stage) { return stage.compute.count() <= 0; });
      for (const wire::Absent& one : result.absent)
        if (one.gate <= kFetchesFeatures && std::count(format_.devices.begin(), format_.devices.end(), one.node) > 0)
          result.missing.push_back({one.node, one.message});
    }
    if (publisher_) publisher_->publish(events_, stored.request, result, result.latency, event_id_of(run, answer));
    sink_.answered(result.latency, result, true);
    return {};
  }
  void hear(const Result<wire::StreamNews::Stream>& /*news*/) override {}

 private:
  const EventSource events_;
  const ResultFormat format_;
  const std::shared_ptr<EventPublisher> publisher_;
  const RequestSink sink_;
};

}  // namespace

Result<std::shared_ptr<SiteStreams::Listener>> retired_results(const SiteStreams::Retired& stream, const FleetTask& task,
                                                               std::string node, std::shared_ptr<EventPublisher> publisher,
                                                               RequestSink sink) {
  TIDELINE_TRY(ResultFormat format, parse_result_format(stream.format));
  if (stream.is_format_assumed) {
    format.labels.clear();
    format.input.reset();
  }
  EventSource events = event_source_of(task, std::move(node), format, format.with_pictures);
  return std::shared_ptr<SiteStreams::Listener>(
      std::make_shared<RetiredResults>(std::move(events), std::move(format), std::move(publisher), std::move(sink)));
}

bool is_older_than_state(const FleetModel& model, const std::string& state_file) {
  struct statx state {};
  if (::statx(AT_FDCWD, state_file.c_str(), 0, STATX_BTIME, &state) != 0 || (state.stx_mask & STATX_BTIME) == 0) return false;
  // The change time, which a copy or a rename cannot preserve; of a link and of its target.
  const auto is_older = [&](const std::string& path, int flags) {
    struct statx file {};
    return path.empty() || (::statx(AT_FDCWD, path.c_str(), flags, STATX_CTIME, &file) == 0 &&
                            file.stx_ctime.tv_sec <= state.stx_btime.tv_sec + kCopySeconds);
  };
  return is_older(model.file, 0) && is_older(model.file, AT_SYMLINK_NOFOLLOW) && is_older(model.config, 0) &&
         is_older(model.config, AT_SYMLINK_NOFOLLOW);
}

}  // namespace tideline::fleet
