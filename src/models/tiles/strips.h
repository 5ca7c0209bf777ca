// Strips: a part of a convolutional network on several nodes, layer by layer, with nothing computed twice (MoDNN;
// docs/internals/tiles.md).
//
// The longer side of the picture is cut: each node has some of its lines, which are rows or columns, and keeps those that it
// makes of them. In front of an op that looks at a neighbourhood it gets the border lines that others have made. The part so
// becomes steps; between two of them lines travel. Each step is one model for strips of any height: which line lies where is an
// input.
//
//   TIDELINE_TRY(const StripPart part, make_strips(model, chain, 3, 18));
//   StripPicture strips(part, {1, 1, 0.5}, picture);        // of one request (strip_picture.h)
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "core/tensor/tensor.h"
#include "models/model/chain.h"
#include "models/model/model.h"

namespace tideline {

// How the lines of a tensor lie on the nodes: as those of a tensor with `lines` lines, `scale` times each.
struct StripLayout {
  std::int64_t lines = 0;
  std::int64_t scale = 1;
  bool operator==(const StripLayout&) const = default;
};

// A tensor of which lines travel, or stay on the nodes from one step to another.
struct StripTensor {
  TensorSpec spec;  // whole
  StripLayout layout;
  std::size_t step = 0;   // that makes it; of the picture, none
  std::size_t place = 0;  // among what that step makes
  bool operator==(const StripTensor&) const = default;
};

struct StripStep {
  // An op that reads beyond a strip: `stride` x (line it makes) - `padding` and so many lines from there on.
  struct Window {
    std::int64_t stride = 1, padding = 0, extent = 1;
    StripLayout made;
    std::int64_t made_lines = 0;
    bool cuts = false;  // it may read less of the strip than all of it
    bool operator==(const Window&) const = default;
  };
  struct Read {
    std::size_t tensor = 0;
    std::vector<Window> windows;
    bool operator==(const Read&) const = default;
  };
  // Its inputs, input_name(0) and so on: of each of `reads` the strip, if it is the picture's, and its border lines; for each
  // window which of these stand before the strip and which behind it, and if it cuts, which lines of the strip it reads; of each
  // of `makes` which lines leave; then the strips of `kept`. Its outputs: of each of `makes` the lines that leave; then their
  // strips, which stay. The last step has the strip of the part's result for its only output, and no such inputs. Inputs of
  // `kept` have the tensors' names; a node may have no line of one.
  std::string onnx;
  static std::string input_name(std::size_t place);
  std::vector<Read> reads;
  std::vector<std::size_t> makes;
  std::vector<std::size_t> kept;
  StripLayout layout;  // a node that has no lines of it has no part in the step
  double flops = 0;
  bool operator==(const StripStep&) const = default;
};

struct StripPart {
  std::size_t axis = 2;              // the side that is cut: 2 rows, 3 columns
  std::vector<StripTensor> tensors;  // the first is the part's input, the last its output
  std::vector<StripStep> steps;
  Bytes parameter_bytes = 0;
  bool operator==(const StripPart&) const = default;
};

// Blocks first..last of the chain. kUnsupported names the op that needs more than a neighbourhood, or what else cannot be cut.
// REQUIRES: the chain was made from the model, whose shapes are known.
Result<StripPart> make_strips(const Model& model, const Chain& chain, std::uint32_t first_block, std::uint32_t last_block);

}  // namespace tideline
