// Makes the chain of a model (models/model/blocks.h): finds where it can be cut. Pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/model/blocks.h"

namespace tideline {

struct ChainOptions {
  // Cuts of up to this many tensors; 1 gives every single-tensor cut and no other.
  std::uint32_t cut_width = 1;
  std::optional<InputSection> input;
  // Behind the model's outputs. What they make has as many rows as a run finds boxes; the cuts behind them count the most that
  // there can be.
  std::vector<OutputStep> output_steps;
  // Names of outputs that are early ones: the chain is that of the others.
  std::vector<std::string> exits;
  // Of a sample image, or of a batch of them: the bytes of cut 0 and the pixels of cut 1. Of sound: its file, and its samples.
  Bytes sample_file_bytes = 0;
  Bytes sample_pixel_bytes = 0;  // of a batch, packed
  std::uint32_t sample_width = 0;
  std::uint32_t sample_height = 0;
  std::optional<SignalSection> signal = {};  // instead of `input`; as fit_signal() returns it
  // Its outputs are the last of the graph's. They bypass the output steps.
  std::vector<StateSection> state = {};
  // Inputs that, like the state, do not count towards `cut_width`.
  std::vector<std::string> constants = {};
};

// All cuts of the graph in topological order and the blocks between them. REQUIRES: measured shapes are set
// (models/engine/probe.h). A cut is a prefix of the topological order whose crossing tensors are at most cut_width; constants
// never cross, and model outputs made early do. kInvalidArgument when the input section does not fit the model's input, or an
// output step not what it reads.
Result<Chain> make_chain(const Graph& graph, const Sha256& model_sha256, const ChainOptions& options);

// Whether the inputs and outputs alone can fill every usual cut, as the key-value cache of a decoder does. Where they then leave
// most ops in one block, make_chain() does not count them towards the width.
bool has_many_ends(const Graph& graph);

// Whether requests are numeric tensors whose sizes may differ from those of cut 0, as texts do.
bool takes_any_size(const Graph& graph, const Chain& chain);

// The chain of an early output: attached to the trunk where its head is smallest. `trunk` and `options` as make_chain() had them.
// The same output steps stand behind it. kInvalidArgument when it is no output, an input that comes out as it went in, or nothing
// that the output steps can read.
Result<Chain> make_exit_chain(const Graph& graph, const Chain& trunk, const ChainOptions& options, const std::string& exit);

// The same chain with these cuts beside its own, in any order. REQUIRES: a chain without an exit, of make_chain() with that
// graph. kInvalidArgument when a cut's names are not exactly what crosses it, when of two cuts neither comes first, or when one
// does not lie within a block; kUnsupported when what crosses cannot travel. O(cuts x ops).
Result<Chain> with_cuts(const Graph& graph, const Chain& chain, const InnerCuts& cuts);

// A wider cut width, up to 4, with which the model would have many more blocks than `chain` has (twice as many or more); nullopt
// when there is none. `options`: what chain was made with.
struct WiderCuts {
  std::uint32_t width = 0;
  std::size_t blocks = 0;
};
std::optional<WiderCuts> wider_cuts(const Graph& graph, const Chain& chain, const ChainOptions& options);

}  // namespace tideline
