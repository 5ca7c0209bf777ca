// StripPicture: one picture in strips (models/tiles/strips.h): what each node is sent, and what came back. It knows no network.
// Not thread-safe.
//
//   StripPicture strips(part, {1, 1, 0.5}, picture);
//   for (std::size_t step = 0; step < part.steps.size(); ++step)
//     for (std::size_t node = 0; node < 3; ++node)
//       if (strips.has_lines(step, node)) TIDELINE_CHECK_OK(strips.take(step, node, run(step, strips.inputs(step, node))));
//   use(strips.output());
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "core/tensor/tensor.h"
#include "models/tiles/strips.h"

namespace tideline {

// Where the strips of so many lines end, in proportion to `speeds`, each within one line: a slow node may have none.
// REQUIRES: a speed above 0.
std::vector<std::int64_t> strip_ends(std::int64_t lines, const std::vector<double>& speeds);

// `part` must outlive it.
class StripPicture {
 public:
  // REQUIRES: `picture` has the type and shape of the part's input, and one of `speeds`, which are the nodes', is above 0.
  StripPicture(const StripPart& part, const std::vector<double>& speeds, Tensor picture);

  bool has_lines(std::size_t step, std::size_t node) const {
    const StripLayout& layout = part_.steps[step].layout;
    return span_of(layout, layout.lines, node).size() > 0;
  }
  // Of the tensor, on that node.
  std::int64_t lines_of(std::size_t tensor, std::size_t node) const { return span_of(tensor, node).size(); }
  // All but the strips of `kept`. REQUIRES: the steps before it have been taken.
  std::vector<Tensor> inputs(std::size_t step, std::size_t node);
  // The lines that left the node; of the last step its strip. kCorrupt when these are others than were asked for.
  Status take(std::size_t step, std::size_t node, const std::vector<Tensor>& lines);
  // After the last step.
  Tensor output() { return std::move(whole_.back()); }
  // What the nodes were sent of lines that are others'.
  Bytes border_bytes() const { return border_bytes_; }

 private:
  struct Span {
    std::int64_t begin = 0, end = 0;
    std::int64_t size() const { return end - begin; }
    bool has(std::int64_t line) const { return line >= begin && line < end; }
  };
  Span span_of(const StripLayout& layout, std::int64_t lines, std::size_t node) const;
  Span span_of(std::size_t tensor, std::size_t node) const {
    return span_of(part_.tensors[tensor].layout, all_lines(tensor), node);
  }
  std::int64_t all_lines(std::size_t tensor) const { return part_.tensors[tensor].spec.shape[part_.axis]; }
  // What the window reads; it may lie beyond the tensor's ends.
  Span read_by(const StripStep::Window& window, std::size_t node) const;
  // What a step reads of a tensor beyond the node's own strip, ascending.
  std::vector<std::int64_t> border(const StripStep::Read& read, std::size_t node) const;
  // What others read of the node's strip.
  std::vector<std::int64_t> leaving(std::size_t tensor, std::size_t node) const;
  Tensor lines(std::size_t tensor, const std::vector<std::int64_t>& which) const;
  Status put(std::size_t tensor, const std::vector<std::int64_t>& which, const Tensor& lines);

  const StripPart& part_;
  const std::vector<double> speeds_;
  std::vector<Tensor> whole_;              // of each tensor: those lines that came here
  std::vector<std::vector<bool>> wanted_;  // by tensor and line: another node reads it
  Bytes border_bytes_ = 0;
};

}  // namespace tideline
