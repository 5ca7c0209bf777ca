#include "session.h"

#include <algorithm>
#include <thread>

#include <fmt/format.h>

namespace tideline::camera {
namespace {

// A connection that makes progress but gives no frame is kept for so many timeouts: a key frame may still come.
constexpr int kUselessTimeouts = 6;

}  // namespace

Session::Session(const CameraSettings& settings, AddressKind kind, Teller& teller, Orders& orders, Hardware& hardware,
                 Stillness& stillness, KeyCheck& key_check, std::chrono::milliseconds start_timeout)
    : settings_(settings),
      kind_(kind),
      teller_(teller),
      orders_(orders),
      hardware_(hardware),
      stillness_(stillness),
      key_check_(key_check),
      start_timeout_(start_timeout) {}

void Session::progress() { progress_ = std::chrono::steady_clock::now(); }

void Session::delivered() {
  last_frame_ = std::chrono::steady_clock::now();
  progress_ = last_frame_;
  if (!first_frame_) first_frame_ = last_frame_;
  rejected_.clear();
}

void Session::reject(std::string_view why, int frames) {
  if (frames == 0 && why == rejected_) return;
  rejected_ = why;
  teller_.damage(why, frames);
}

bool Session::has_timed_out() {
  teller_.waiting();
  if (timeout_ || kind_ == AddressKind::kFile) return timeout_.has_value();
  const SteadyTime now = std::chrono::steady_clock::now();
  const std::chrono::milliseconds limit = first_frame_ ? settings_.timeout : start_timeout_;
  if (now - progress_.value_or(started_) > limit)
    timeout_ = {fmt::format("the camera {} for {} s", progress_ ? "has sent nothing" : "has not responded",
                            std::chrono::duration<double>(limit).count()),
                End::Kind::kTimedOut};
  else if (now - last_frame_ > frame_gap_max(settings_) + (kUselessTimeouts - 1) * limit)
    timeout_ = {rejected_.empty() ? "the camera sends data, but no frames" : rejected_, End::Kind::kTimedOut};
  return timeout_.has_value();
}

AVIOInterruptCB Session::interrupt() {
  return {[](void* session) { return static_cast<Session*>(session)->has_timed_out() ? 1 : 0; }, this};
}

void Session::sleep_until(SteadyTime then) {
  for (SteadyTime now = std::chrono::steady_clock::now(); now < then; now = std::chrono::steady_clock::now()) {
    std::this_thread::sleep_for(std::min<SteadyTime::duration>(then - now, std::chrono::seconds(1)));
    teller_.waiting();
  }
}

}  // namespace tideline::camera
