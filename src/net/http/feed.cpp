#include "net/http/feed.h"

#include <utility>

namespace tideline::http {

bool Feed::send(SharedText piece) {
  const std::lock_guard lock(mutex_);
  if (is_over_) return false;
  if (waiting_ + piece->size() > waiting_max_) {
    is_over_ = true;
    pieces_.clear();
  } else {
    waiting_ += piece->size();
    pieces_.push_back(std::move(piece));
  }
  if (wake_) wake_();
  return !is_over_;
}

bool Feed::is_over() const {
  const std::lock_guard lock(mutex_);
  return is_over_;
}

void Feed::attach(std::function<void()> wake) {
  const std::lock_guard lock(mutex_);
  wake_ = std::move(wake);
  if (!pieces_.empty() || is_over_) wake_();
}

std::vector<SharedText> Feed::take() {
  const std::lock_guard lock(mutex_);
  waiting_ = 0;
  return std::exchange(pieces_, {});
}

void Feed::end() {
  const std::lock_guard lock(mutex_);
  is_over_ = true;
  wake_ = nullptr;
  pieces_.clear();
}

}  // namespace tideline::http
