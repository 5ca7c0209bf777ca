#include "planning/profile/shared_blocks.h"

#include <algorithm>
#include <map>
#include <string_view>
#include <vector>

#include "planning/profile/network_blocks.h"

namespace tideline {
namespace {

struct SameBlock {
  const Profile* profile = nullptr;  // null: the block is the variant's own
  std::size_t index = 0;
};

std::vector<SameBlock> find_same_blocks(std::span<const Profile* const> references, const Profile& variant) {
  std::vector<SameBlock> same(variant.blocks.size());
  const BlockSpan model = model_blocks(variant);
  for (const Profile* reference : references) {
    if (reference->engine != variant.engine || reference->threads != variant.threads) continue;
    std::multimap<std::string_view, std::size_t> by_name;
    for (std::size_t j = 0; j < reference->blocks.size(); ++j) by_name.emplace(reference->blocks[j].name, j);
    for (std::size_t k = 0; k < same.size(); ++k)
      for (auto [named, end] = by_name.equal_range(variant.blocks[k].name); named != end && same[k].profile == nullptr; ++named) {
        const std::size_t j = named->second;
        // The sizes around steps depend on the sample.
        const bool has_same_cuts =
            k < model.first || k > model.last ||
            (reference->cuts[j].bytes == variant.cuts[k].bytes && reference->cuts[j + 1].bytes == variant.cuts[k + 1].bytes);
        if (has_same_cuts && reference->blocks[j].parameter_bytes == variant.blocks[k].parameter_bytes) same[k] = {reference, j};
      }
  }
  return same;
}

void copy_block_times(const Profile& from, std::size_t j, Profile& to, std::size_t k) {
  to.blocks[k].time = from.blocks[j].time;
  to.blocks[k].spread = from.blocks[j].spread;
  if (k > 0) to.cuts[k].start = from.cuts[j].start;
  if (k + 1 < to.blocks.size()) to.cuts[k + 1].end = from.cuts[j + 1].end;
  for (CodecProfile& codec : to.codecs) {
    const CodecProfile* const known = codec_profile(from, codec.name);
    for (std::size_t side = 0; known != nullptr && side < 2; ++side) {
      codec.encode[k + side] = known->encode[j + side];
      codec.decode[k + side] = known->decode[j + side];
    }
  }
}

}  // namespace

void share_block_times(std::span<const Profile* const> references, Profile& variant) {
  const std::vector<SameBlock> same = find_same_blocks(references, variant);
  const auto first = std::ranges::find_if(same, [](const SameBlock& block) { return block.profile != nullptr; });
  if (first == same.end()) return;
  Millis own(0), shared(0), shared_in_references(0);
  for (std::size_t k = 0; k < same.size(); ++k) {
    (same[k].profile != nullptr ? shared : own) += variant.blocks[k].time;
    if (same[k].profile != nullptr) shared_in_references += same[k].profile->blocks[same[k].index].time;
  }
  const double factor = shared > own && shared_in_references > Millis(0) ? shared_in_references / shared : 1;
  for (std::size_t k = 0; k < same.size(); ++k) {
    if (same[k].profile != nullptr)
      copy_block_times(*same[k].profile, same[k].index, variant, k);
    else
      variant.blocks[k].time *= factor;
  }
  variant.segment_overhead = first->profile->segment_overhead;
  raise_short_segments(variant);
}

void share_block_times(Profile& full) {
  std::vector<const Profile*> references{&full};
  for (Profile& variant : full.variants) {
    share_block_times(references, variant);
    references.push_back(&variant);
  }
}

}  // namespace tideline
