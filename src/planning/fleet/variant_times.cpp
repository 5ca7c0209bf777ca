#include "planning/fleet/variant_times.h"

#include "planning/fleet/task_variants.h"
#include "planning/profile/shared_blocks.h"

namespace tideline::fleet {
namespace {

using ProfilesByNode = std::vector<const Profile*>;

// `row_of` returns the profiles of a model, or null.
template <class RowOf, class Owned>
void share_times_of(const Fleet& fleet, std::size_t variant, const RowOf& row_of, Owned& owned) {
  if (fleet.models[variant].variant.empty()) return;
  ProfilesByNode& own = *row_of(variant);
  for (std::size_t node = 0; node < own.size(); ++node) {
    if (own[node] == nullptr) continue;
    std::vector<const Profile*> references;
    for (std::size_t m = 0; m < variant; ++m)
      if (const ProfilesByNode* row = row_of(m);
          full_model_of(fleet, m) == full_model_of(fleet, variant) && row != nullptr && (*row)[node] != nullptr)
        references.push_back((*row)[node]);
    Profile shared = *own[node];
    share_block_times(references, shared);
    if (shared != *own[node]) own[node] = owned.emplace_back(std::make_shared<Profile>(std::move(shared))).get();
  }
}

}  // namespace

void share_variant_times(const Fleet& fleet, FleetProfiles& profiles) {
  for (std::size_t variant = 0; variant < fleet.models.size(); ++variant)
    share_times_of(
        fleet, variant, [&](std::size_t model) { return &profiles.of[model]; }, profiles.owned);
  for (auto& entry : profiles.for_frames) {
    const auto row_of = [&](std::size_t model) {
      const auto found = profiles.for_frames.find({model, entry.first.second});
      return found == profiles.for_frames.end() ? nullptr : &found->second.of;
    };
    share_times_of(fleet, entry.first.first, row_of, entry.second.owned);
  }
}

}  // namespace tideline::fleet
