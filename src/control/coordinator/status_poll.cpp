#include "control/coordinator/status_poll.h"

#include <utility>

#include "core/base/limits.h"
#include "net/wire/link_messages.h"

namespace tideline::fleet {

Result<std::unique_ptr<StatusPoll>> StatusPoll::start(std::shared_ptr<Peer> peer, const Patience& patience) {
  std::unique_ptr<StatusPoll> poll(new StatusPoll(std::move(peer)));
  TIDELINE_TRY(poll->channel_, poll->peer_->open_line(patience));
  TIDELINE_CHECK_OK(poll->request());
  return poll;
}

StatusPoll::~StatusPoll() {
  if (channel_) peer_->forget(*channel_);
}

Status StatusPoll::request() {
  overdue_at_ = deadline_in(std::chrono::milliseconds(wire::kWatchHoldMsMax) + limits::kTransferTimeout);
  return channel_->send(++id_, wire::WatchStatus{wire::kWatchHoldMsMax}, deadline_in(limits::kConnectTimeout));
}

Result<std::optional<wire::NodeStatus>> StatusPoll::take() {
  const std::optional<wire::NodeStatus> pending;
  const SteadyTime now = std::chrono::steady_clock::now();
  if (now > overdue_at_) return Error{ErrorCode::kDeadlineExceeded, "a node has not responded to a status poll"};
  const auto frame = channel_->receive(now);
  if (!frame && frame.error().code == ErrorCode::kDeadlineExceeded) return pending;
  TIDELINE_CHECK_OK(frame);
  if (frame->header.type == wire::FrameType::kCredit && !channel_->owes_payload()) return pending;
  TIDELINE_TRY(wire::NodeStatus status, decode<wire::NodeStatus>(*frame));
  TIDELINE_CHECK_OK(request());
  return std::optional(std::move(status));
}

}  // namespace tideline::fleet
