// BatchSession: runs several windows of a series through one call of a segment's graph. The input and output steps still run for
// each. Results differ from those of single runs by rounding only. Thread-safe.
#pragma once

#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "models/engine/engine.h"

namespace tideline {

struct SignalSection;

class BatchSession {
 public:
  using Row = std::vector<RunOutput>;

  // `single` is the session of `package`, and must outlive the result. Null unless the segment is small, starts with the steps of
  // a series, has independent rows (open_batch.h), and gives the results of `single` in a trial. It holds the weights once more.
  static std::unique_ptr<BatchSession> open(Engine& engine, std::string_view package, Session& single,
                                            const SessionOptions& options);

  // The segment's outputs for each window. One bad window fails the call. REQUIRES: a window.
  Result<std::vector<Row>> run(std::span<const TensorView> windows, const RunOptions& options) const;

 private:
  explicit BatchSession(Session& single) : single_(single) {}
  Result<Tensor> stack(std::span<const TensorView> windows, const RunOptions& options) const;
  Result<bool> agrees(const SignalSection& section, const RunOptions& options) const;

  Session& single_;
  std::unique_ptr<Session> graph_;
  std::unique_ptr<Session> output_steps_;  // null: there are none
};

}  // namespace tideline
