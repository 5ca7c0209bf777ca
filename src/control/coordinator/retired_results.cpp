#include "control/coordinator/retired_results.h"

#include <algorithm>
#include <utility>

#include <fcntl.h>
#include <sys/stat.h>

#include "control/coordinator/result_format.h"

namespace tideline::fleet {
namespace {

// The files of a site that was copied are all new, in any order.
constexpr std::int64_t kCopySeconds = 5;

class RetiredResults final : public SiteStreams::Listener {
 public:
  RetiredResults(EventSource events, ResultFormat format, std::shared_ptr<EventPublisher> publisher, RequestSink sink)
      : events_(std::move(events)), format_(std::move(format)), publisher_(std::move(publisher)), sink_(std::move(sink)) {}

  Status take(std::uint64_t run, const wire::StreamAnswer& answer, std::span<const std::byte> payload) override {
    if (format_.devices.empty()) count_unanswered(answer, answer.dropped, sink_);
    if (answer.failed > 0) return {};
    TIDELINE_TRY(StoredResult stored, read_stored_result(answer, payload, format_));
    InferResponse& result = stored.response;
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
