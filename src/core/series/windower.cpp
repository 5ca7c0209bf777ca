#include "core/series/windower.h"

#include <algorithm>
#include <utility>

#include "core/base/check.h"

namespace tideline::series {

Windower::Windower(const WindowShape& shape) : shape_(shape) {
  TIDELINE_CHECK(shape.length > 0 && shape.hop > 0 && shape.channels > 0);
  buffer_.reserve(shape.rows() * shape.channels);
  (void)restart();
}

void Windower::add(std::span<const float> values, const Emit& emit) {
  const std::size_t channels = shape_.channels;
  TIDELINE_CHECK(values.size() % channels == 0);
  while (!values.empty()) {
    const std::size_t skipped = std::min(skip_, values.size() / channels);
    skip_ -= skipped;
    values = values.subspan(skipped * channels);
    const std::span<const float> taken = values.first(std::min(values.size(), shape_.rows() * channels - buffer_.size()));
    buffer_.insert(buffer_.end(), taken.begin(), taken.end());
    waiting_ += taken.size() / channels;
    values = values.subspan(taken.size());
    if (buffer_.size() == shape_.rows() * channels) emit_window(emit);
  }
}

void Windower::emit_window(const Emit& emit) {
  emit({.values = buffer_, .sequence = ++sequence_, .start = start_, .follows_gap = start_ == 0});
  const std::size_t passed = std::min(shape_.hop, shape_.rows());
  buffer_.erase(buffer_.begin(), buffer_.begin() + static_cast<std::ptrdiff_t>(passed * shape_.channels));
  skip_ = shape_.hop - passed;
  start_ += shape_.hop;
  waiting_ = 0;
}

std::size_t Windower::restart() {
  buffer_.assign(shape_.context * shape_.channels, 0.0F);
  skip_ = 0;
  start_ = 0;
  return std::exchange(waiting_, 0);
}

void Windower::resume(const State& state) {
  if (state.buffer.size() >= shape_.rows() * shape_.channels || state.buffer.size() % shape_.channels != 0) return;
  buffer_.assign(state.buffer.begin(), state.buffer.end());
  skip_ = state.skip;
  waiting_ = state.waiting;
  sequence_ = state.sequence;
  start_ = state.start;
}

void Windower::flush(const Emit& emit) {
  // With a hop above the length, the waiting samples may all belong to the context.
  if (waiting_ > 0 && buffer_.size() > shape_.context * shape_.channels) {
    buffer_.resize(shape_.rows() * shape_.channels, 0.0F);
    emit_window(emit);
  }
  (void)restart();
}

}  // namespace tideline::series
