#include "control/tasks/frame_pipe.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <system_error>
#include <utility>

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include "core/base/file_text.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/image/image.h"
#include "core/platform/wall_time.h"

namespace tideline::fleet {
namespace {

constexpr int kLookForEndMs = 100;

}  // namespace

Result<std::unique_ptr<FramePipe>> FramePipe::open(int descriptor, Decode decode) {
  std::unique_ptr<FramePipe> pipe(new FramePipe(descriptor, std::move(decode)));
  try {
    pipe->thread_ = std::thread([raw = pipe.get()] {
      if (!guarded("reading standard input", [raw] { raw->read(); })) raw->end("out of memory");
    });
  } catch (const std::system_error&) {
    return Error{ErrorCode::kOverloaded, "cannot start a thread to read frames"};
  }
  return pipe;
}

FramePipe::~FramePipe() {
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;
    changed_.notify_all();
  }
  if (thread_.joinable()) thread_.join();
}

void FramePipe::set_gap_max(Nanos gap_max) {
  const std::lock_guard lock(mutex_);
  health_.set_gap_max(gap_max);
}

void FramePipe::set_rule(DropRule rule) {
  const std::lock_guard lock(mutex_);
  rule_ = rule;
  changed_.notify_all();
}

std::uint64_t FramePipe::take_dropped() {
  const std::lock_guard lock(mutex_);
  return counts_.dropped - std::exchange(dropped_taken_, counts_.dropped);
}

std::optional<FedFrame> FramePipe::wait(SteadyTime deadline, const CancelToken& cancel) {
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, cancel.source().get_token(), deadline, [&] { return waiting_ || counts_.ended; });
  std::optional<FedFrame> taken;
  taken.swap(waiting_);
  // Under this rule the writer was blocked until now.
  if (taken && rule_ == DropRule::kNone) health_.delivered(std::chrono::steady_clock::now());
  changed_.notify_all();
  return taken;
}

FrameCounts FramePipe::counts() const {
  const std::lock_guard lock(mutex_);
  FrameCounts counts = counts_;
  if (counts.ended || waiting_) return counts;
  if (auto outage = health_.outage(std::chrono::steady_clock::now())) {
    counts.is_away = true;
    counts.why = std::move(outage->why);
    counts.away_since = outage->since_ms;
  }
  return counts;
}

void FramePipe::end(std::string why) {
  const std::lock_guard lock(mutex_);
  counts_.ended = true;
  changed_.notify_all();
  if (!why.empty()) counts_.why = std::move(why);
}

void FramePipe::bad(std::string why) {
  const std::lock_guard lock(mutex_);
  ++counts_.read;
  ++counts_.bad;
  health_.rejected(why);
  counts_.why = std::move(why);
}

void FramePipe::put(const std::string& frame) {
  auto values = decode_(frame);
  if (!values) return bad(std::move(values).error().message);
  std::unique_lock lock(mutex_);
  ++counts_.read;
  health_.delivered(std::chrono::steady_clock::now());
  changed_.wait(lock, [&] { return stop_ || !waiting_ || rule_ != DropRule::kNone; });
  if (stop_) return;
  if (waiting_) ++counts_.dropped;
  if (waiting_ && rule_ == DropRule::kNewest) return;
  waiting_ = FedFrame{.values = std::move(*values),
                      .taken_ms = wall_ms(),
                      .arrived = std::chrono::steady_clock::now(),
                      .kind = rule_ == DropRule::kNone ? FedFrame::Kind::kThrottled : FedFrame::Kind::kInOrder};
  changed_.notify_all();
}

void FramePipe::take_all(camera::FrameCutter& cutter) {
  while (auto cut = cutter.next()) {
    if (cut->damage.empty())
      put(cut->frame);
    else
      bad(std::move(cut->damage));
  }
}

void FramePipe::read() {
  std::optional<camera::FrameCutter> cutter(std::in_place, limits::kImageFileBytesMax);
  std::string piece(65'536, '\0');
  constexpr std::size_t kSignatureBytes = 16;
  std::string signature;
  bool has_ended = false;
  while (!has_ended) {
    {
      const std::lock_guard lock(mutex_);
      if (stop_) return;
    }
    pollfd watched{.fd = descriptor_, .events = POLLIN, .revents = 0};
    const bool is_quiet = ::poll(&watched, 1, kLookForEndMs) == 0;
    const ssize_t got = is_quiet ? 0 : ::read(descriptor_, piece.data(), piece.size());
    if (got < 0 && (errno == EINTR || errno == EAGAIN)) continue;
    if (got < 0) return end(fmt::format("cannot read frames: {}", std::strerror(errno)));
    has_ended = got == 0 && !is_quiet;
    signature.append(piece, 0, std::min(static_cast<std::size_t>(got), kSignatureBytes - signature.size()));
    try {
      cutter->add({piece.data(), static_cast<std::size_t>(got)});
      if (is_quiet) cutter->pause();
      if (has_ended) cutter->end();
      take_all(*cutter);
    } catch (const std::exception&) {
      report_exception("reading a frame from standard input");
      cutter.emplace(limits::kImageFileBytesMax);
      bad("out of memory");
    }
  }
  if (signature.empty() || counts().read > 0) return end("");
  const bool is_read_format =
      image_format(std::as_bytes(std::span(signature))) != ImageFormat::kUnknown || signature.starts_with("\x93NUMPY");
  end("expected a JPEG, a PNG or an .npy array, and none has arrived" + (is_read_format ? "" : mistaken_for(signature)));
}

}  // namespace tideline::fleet
