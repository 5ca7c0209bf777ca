#include "train/strategy/blocks.h"

#include <algorithm>

namespace tideline::train {
namespace {

std::vector<NumberPart> parts_of(std::span<const BlockForm> forms, BlockRange range, std::vector<NumberPart> BlockForm::*which) {
  std::vector<NumberPart> all, merged;
  for (std::uint32_t block = range.first; block < range.end; ++block)
    all.insert(all.end(), (forms[block].*which).begin(), (forms[block].*which).end());
  std::sort(all.begin(), all.end(), [](const NumberPart& a, const NumberPart& b) { return a.offset < b.offset; });
  for (const NumberPart& part : all) {
    if (!merged.empty() && merged.back().offset + merged.back().count == part.offset)
      merged.back().count += part.count;
    else
      merged.push_back(part);
  }
  return merged;
}

}  // namespace

std::vector<NumberPart> parameters_of(std::span<const BlockForm> forms, BlockRange range) {
  return parts_of(forms, range, &BlockForm::parameters);
}
std::vector<NumberPart> buffers_of(std::span<const BlockForm> forms, BlockRange range) {
  return parts_of(forms, range, &BlockForm::buffers);
}

std::size_t count_of(std::span<const NumberPart> parts) {
  std::size_t count = 0;
  for (const NumberPart& part : parts) count += part.count;
  return count;
}

std::vector<float> gather(std::span<const float> all, std::span<const NumberPart> parts) {
  std::vector<float> numbers;
  numbers.reserve(count_of(parts));
  for (const NumberPart& part : parts) {
    const auto some = all.subspan(part.offset, part.count);
    numbers.insert(numbers.end(), some.begin(), some.end());
  }
  return numbers;
}

void scatter(std::span<const float> numbers, std::span<const NumberPart> parts, std::span<float> all) {
  for (const NumberPart& part : parts) {
    std::copy_n(numbers.begin(), part.count, all.begin() + static_cast<std::ptrdiff_t>(part.offset));
    numbers = numbers.subspan(part.count);
  }
}

std::uint32_t least_first_blocks(std::span<const BlockForm> forms) {
  const auto found = std::find_if(forms.begin(), forms.end(), [](const BlockForm& form) { return !form.parameters.empty(); });
  return static_cast<std::uint32_t>(std::min<std::ptrdiff_t>(found - forms.begin() + 1, std::ssize(forms)));
}

BlockRange stage_blocks(std::span<const std::uint32_t> cuts, std::size_t stage, std::size_t blocks) {
  return {stage == 0 ? 0 : cuts[stage - 1], stage == cuts.size() ? static_cast<std::uint32_t>(blocks) : cuts[stage]};
}

}  // namespace tideline::train
