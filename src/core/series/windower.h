// Windower: cuts one stream of samples into windows. A sample is a row of `channels` numbers. Not thread-safe.
//
//   Windower windower({.length = 128, .hop = 64, .channels = 3});
//   windower.add(rows, [&](const SampleWindow& window) { send(window.values); });
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

namespace tideline::series {

struct WindowShape {
  std::size_t length = 1;   // samples of a window, without its context
  std::size_t hop = 1;      // from the start of one window to the next; above `length`, samples are skipped
  std::size_t context = 0;  // samples before each window that are sent with it; zeros at the start and after a gap
  std::size_t channels = 1;
  bool spans_gaps = false;  // for SensorWindows: a gap is counted, but restarts the window only with OnInvalid::kRestart
  std::size_t rows() const { return context + length; }
  bool operator==(const WindowShape&) const = default;
};

struct SampleWindow {
  std::span<const float> values;  // [rows(), channels]; valid during the call
  std::uint64_t sequence = 0;     // 1, 2, ...
  std::uint64_t start = 0;        // its first sample after the context, counted from the last restart
  bool follows_gap = false;       // it is the first, or the first after a restart
};

class Windower {
 public:
  using Emit = std::function<void(const SampleWindow&)>;
  // REQUIRES: length, hop and channels above 0.
  explicit Windower(const WindowShape& shape);

  // REQUIRES: whole rows.
  void add(std::span<const float> values, const Emit& emit);
  // Samples that no window has contained yet, and that the next one will.
  std::size_t waiting() const { return waiting_; }
  // A gap: the next window contains no earlier sample. Returns waiting(), which are discarded.
  std::size_t restart();
  // The end of the stream: emits the waiting samples, if any, as a window that is padded with zeros, and restarts.
  void flush(const Emit& emit);

  struct State {
    std::span<const float> buffer;
    std::size_t skip = 0;
    std::size_t waiting = 0;
    std::uint64_t sequence = 0;
    std::uint64_t start = 0;
  };
  State state() const { return {buffer_, skip_, waiting_, sequence_, start_}; }
  // Continues the stream of another windower, whose hop may differ. A state that does not fit the shape is ignored.
  void resume(const State& state);

 private:
  void emit_window(const Emit& emit);

  WindowShape shape_;
  std::vector<float> buffer_;  // the beginning of the next window, with its context
  std::size_t skip_ = 0;       // samples before that window begins
  std::size_t waiting_ = 0;
  std::uint64_t sequence_ = 0;
  std::uint64_t start_ = 0;
};

}  // namespace tideline::series
