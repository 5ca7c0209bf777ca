#include "models/tiles/strip_picture.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline {
namespace {

// How lines of a tensor lie in memory: `count` pieces of each, all of `bytes`.
struct Pieces {
  std::size_t count = 1;
  std::size_t bytes = sizeof(float);
};
Pieces pieces_of(const TensorSpec& spec, std::size_t axis) {
  Pieces pieces;
  for (std::size_t i = 0; i < axis; ++i) pieces.count *= static_cast<std::size_t>(spec.shape[i]);
  for (std::size_t i = axis + 1; i < spec.shape.size(); ++i) pieces.bytes *= static_cast<std::size_t>(spec.shape[i]);
  return pieces;
}

// Calls `copy(first, place, length)` for each run of lines that lie side by side in the whole.
template <class Copy>
void each_run(const std::vector<std::int64_t>& lines, Copy copy) {
  for (std::size_t i = 0; i < lines.size();) {
    std::size_t length = 1;
    while (i + length < lines.size() && lines[i + length] == lines[i] + static_cast<std::int64_t>(length)) ++length;
    copy(static_cast<std::size_t>(lines[i]), i, length);
    i += length;
  }
}

std::vector<std::int64_t> range(std::int64_t begin, std::int64_t end) {
  std::vector<std::int64_t> lines(static_cast<std::size_t>(std::max<std::int64_t>(end - begin, 0)));
  std::iota(lines.begin(), lines.end(), begin);
  return lines;
}

Tensor numbers(const std::vector<std::int64_t>& values) {
  Buffer data = Buffer::copy_of(std::as_bytes(std::span(values)));
  return {.spec = {.dtype = DType::kInt64, .shape = {static_cast<std::int64_t>(values.size())}}, .data = std::move(data)};
}

}  // namespace

std::vector<std::int64_t> strip_ends(std::int64_t lines, const std::vector<double>& speeds) {
  const double all = std::accumulate(speeds.begin(), speeds.end(), 0.0);
  std::vector<std::int64_t> ends;
  double before = 0;
  for (const double speed : speeds) {
    before += speed;
    ends.push_back(before >= all ? lines : std::llround(before / all * static_cast<double>(lines)));
  }
  return ends;
}

StripPicture::StripPicture(const StripPart& part, const std::vector<double>& speeds, Tensor picture)
    : part_(part), speeds_(speeds), whole_(part.tensors.size()) {
  whole_.front() = std::move(picture);
  for (std::size_t tensor = 0; tensor < part_.tensors.size(); ++tensor)
    wanted_.emplace_back(static_cast<std::size_t>(all_lines(tensor)), false);
  for (std::size_t step = 0; step < part_.steps.size(); ++step)
    for (std::size_t node = 0; node < speeds_.size(); ++node)
      for (const StripStep::Read& read : part_.steps[step].reads)
        if (has_lines(step, node))
          for (const std::int64_t line : border(read, node)) wanted_[read.tensor][static_cast<std::size_t>(line)] = true;
}

StripPicture::Span StripPicture::span_of(const StripLayout& layout, std::int64_t lines, std::size_t node) const {
  const std::vector<std::int64_t> ends = strip_ends(layout.lines, speeds_);
  const auto at = [&](std::int64_t end) { return end == layout.lines ? lines : end * layout.scale; };
  return {node == 0 ? 0 : at(ends[node - 1]), at(ends[node])};
}

StripPicture::Span StripPicture::read_by(const StripStep::Window& window, std::size_t node) const {
  const Span made = span_of(window.made, window.made_lines, node);
  return {made.begin * window.stride - window.padding, (made.end - 1) * window.stride - window.padding + window.extent};
}

std::vector<std::int64_t> StripPicture::border(const StripStep::Read& read, std::size_t node) const {
  const Span own = span_of(read.tensor, node);
  std::set<std::int64_t> lines;
  for (const StripStep::Window& window : read.windows) {
    const Span needed = read_by(window, node);
    for (std::int64_t line = std::max<std::int64_t>(needed.begin, 0); line < std::min(needed.end, all_lines(read.tensor)); ++line)
      if (!own.has(line)) lines.insert(line);
  }
  return {lines.begin(), lines.end()};
}

std::vector<std::int64_t> StripPicture::leaving(std::size_t tensor, std::size_t node) const {
  const Span own = span_of(tensor, node);
  std::vector<std::int64_t> lines;
  for (std::int64_t line = own.begin; line < own.end; ++line)
    if (wanted_[tensor][static_cast<std::size_t>(line)]) lines.push_back(line);
  return lines;
}

Tensor StripPicture::lines(std::size_t tensor, const std::vector<std::int64_t>& which) const {
  const TensorSpec& spec = part_.tensors[tensor].spec;
  const Pieces pieces = pieces_of(spec, part_.axis);
  const auto all = static_cast<std::size_t>(all_lines(tensor));
  Tensor taken{.spec = spec, .data = Buffer(pieces.count * pieces.bytes * which.size())};
  taken.spec.shape[part_.axis] = static_cast<std::int64_t>(which.size());
  each_run(which, [&](std::size_t first, std::size_t place, std::size_t length) {
    for (std::size_t piece = 0; piece < pieces.count; ++piece)
      std::memcpy(taken.data.data() + (piece * which.size() + place) * pieces.bytes,
                  whole_[tensor].data.data() + (piece * all + first) * pieces.bytes, length * pieces.bytes);
  });
  return taken;
}

Status StripPicture::put(std::size_t tensor, const std::vector<std::int64_t>& which, const Tensor& lines) {
  const TensorSpec& spec = part_.tensors[tensor].spec;
  const Pieces pieces = pieces_of(spec, part_.axis);
  const auto all = static_cast<std::size_t>(all_lines(tensor));
  if (lines.data.size() != pieces.count * pieces.bytes * which.size())
    return Error{ErrorCode::kCorrupt,
                 fmt::format("received {} lines of '{}', expected {}", describe(lines.spec), printable(spec.name), which.size())};
  Tensor& whole = whole_[tensor];
  if (whole.data.empty()) whole = {.spec = spec, .data = Buffer(pieces.count * pieces.bytes * all)};
  each_run(which, [&](std::size_t first, std::size_t place, std::size_t length) {
    for (std::size_t piece = 0; piece < pieces.count; ++piece)
      std::memcpy(whole.data.data() + (piece * all + first) * pieces.bytes,
                  lines.data.data() + (piece * which.size() + place) * pieces.bytes, length * pieces.bytes);
  });
  return {};
}

std::vector<Tensor> StripPicture::inputs(std::size_t step, std::size_t node) {
  const StripStep& asked = part_.steps[step];
  std::vector<Tensor> inputs;
  for (const StripStep::Read& read : asked.reads) {
    const Span own = span_of(read.tensor, node);
    const std::vector<std::int64_t> others = border(read, node);
    if (read.tensor == 0) inputs.push_back(lines(0, range(own.begin, own.end)));
    inputs.push_back(lines(read.tensor, others));
    border_bytes_ += inputs.back().data.size();
    for (const StripStep::Window& window : read.windows) {
      const Span needed = read_by(window, node);
      // Of the border, behind which there is a line of padding, and of the strip.
      std::vector<std::int64_t> before, behind, strip;
      for (std::int64_t line = needed.begin; line < needed.end; ++line) {
        const bool is_there = line >= 0 && line < all_lines(read.tensor);
        const auto place = is_there ? std::lower_bound(others.begin(), others.end(), line) : others.end();
        if (own.has(line))
          strip.push_back(line - own.begin);
        else
          (line < own.begin ? before : behind).push_back(place - others.begin());
      }
      inputs.push_back(numbers(before));
      inputs.push_back(numbers(behind));
      if (window.cuts) inputs.push_back(numbers(strip));
    }
  }
  if (step + 1 < part_.steps.size())
    for (const std::size_t tensor : asked.makes) {
      std::vector<std::int64_t> places = leaving(tensor, node);
      const std::int64_t begin = span_of(tensor, node).begin;
      for (std::int64_t& line : places) line -= begin;
      inputs.push_back(numbers(places));
    }
  for (std::size_t i = 0; i < inputs.size(); ++i) inputs[i].spec.name = StripStep::input_name(i);
  return inputs;
}

Status StripPicture::take(std::size_t step, std::size_t node, const std::vector<Tensor>& lines) {
  const std::vector<std::size_t>& makes = part_.steps[step].makes;
  if (lines.size() < makes.size()) return Error{ErrorCode::kCorrupt, "a node returned fewer tensors than requested"};
  const bool is_last = step + 1 == part_.steps.size();
  for (std::size_t i = 0; i < makes.size(); ++i) {
    const Span own = span_of(makes[i], node);
    TIDELINE_CHECK_OK(put(makes[i], is_last ? range(own.begin, own.end) : leaving(makes[i], node), lines[i]));
  }
  return {};
}

}  // namespace tideline
