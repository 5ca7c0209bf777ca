// Blocks: a learner's network as blocks in a row, of which any segment runs forward and backward: what the stages of a pipeline
// compute. What crosses a cut is flat here: a row of numbers for each sample.
//
// A resource of its learner; not thread-safe. A pass must not outlive it.
//
//   TIDELINE_TRY(Blocks* const blocks, learner.blocks());
//   TIDELINE_TRY(const auto pass, blocks->forward({2, 5}, inputs, rows, seed));
//   TIDELINE_TRY(const std::vector<float> back, pass->backward(gradient));
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "core/base/result.h"

namespace tideline::train {

// Numbers [offset, offset + count) of one of a learner's flat arrays.
struct NumberPart {
  std::size_t offset = 0;
  std::size_t count = 0;
  bool operator==(const NumberPart&) const = default;
};

struct BlockForm {
  std::string name;
  std::size_t width = 0;               // numbers that it makes of one sample
  std::vector<NumberPart> parameters;  // of Learner::parameters(); no other block has them
  std::vector<NumberPart> buffers;     // of Learner::buffers()
  std::size_t held_bytes = 0;          // for one sample, between its forward and backward runs
};

// Blocks [first, end).
struct BlockRange {
  std::uint32_t first = 0;
  std::uint32_t end = 0;
  bool operator==(const BlockRange&) const = default;
};

// One forward run of some blocks, kept for its backward run.
class BlockPass {
 public:
  virtual ~BlockPass() = default;
  virtual std::span<const float> outputs() const = 0;
  // Adds to Learner::gradients() and returns the gradient of the inputs; none where these are samples. Once, with the parameters
  // of the forward run.
  virtual Result<std::vector<float>> backward(std::span<const float> gradient) = 0;
};

class Blocks {
 public:
  virtual ~Blocks() = default;
  virtual const std::vector<BlockForm>& forms() const = 0;
  virtual std::size_t sample_width() const = 0;
  // Of the learner's own samples, as the first block takes them; or only its own columns of them.
  virtual Result<std::vector<float>> samples(std::span<const std::uint32_t> rows) const = 0;
  virtual std::vector<std::int32_t> labels(std::span<const std::uint32_t> rows) const = 0;
  // Of a regression, in place of labels: for each sample as many numbers as the last block makes.
  virtual Result<std::vector<float>> targets(std::span<const std::uint32_t> rows) const = 0;
  // `inputs`: as many rows of what the block before makes, or of samples. `seed`: of dropout. Moves running statistics.
  virtual Result<std::unique_ptr<BlockPass>> forward(BlockRange range, std::span<const float> inputs, std::size_t rows,
                                                     std::uint64_t seed) = 0;
  virtual void clear_gradients() = 0;
  // Only these are computed with from now on: the weights and gradients of the others mean nothing any more and need no memory.
  virtual void keep_only(BlockRange) {}
};

// What a stage with these blocks has of the flat arrays; neighbours are one part.
std::vector<NumberPart> parameters_of(std::span<const BlockForm> forms, BlockRange range);
std::vector<NumberPart> buffers_of(std::span<const BlockForm> forms, BlockRange range);
std::size_t count_of(std::span<const NumberPart> parts);
std::vector<float> gather(std::span<const float> all, std::span<const NumberPart> parts);
// REQUIRES: as many numbers as the parts have.
void scatter(std::span<const float> numbers, std::span<const NumberPart> parts, std::span<float> all);

// Blocks that must stay where the samples are: up to the first one with weights.
std::uint32_t least_first_blocks(std::span<const BlockForm> forms);

// Stage `stage` of those that these cuts make. REQUIRES: cuts rise and are below `blocks`; stage <= cuts.size().
BlockRange stage_blocks(std::span<const std::uint32_t> cuts, std::size_t stage, std::size_t blocks);

}  // namespace tideline::train
