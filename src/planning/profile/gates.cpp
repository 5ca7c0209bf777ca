#include "planning/profile/gates.h"

#include <algorithm>

#include "core/base/check.h"

namespace tideline {
namespace {

// To end a segment at the cut and begin another.
Millis cost_of_cut(const Profile& profile, std::uint32_t cut) {
  return profile.cuts[cut].end + profile.segment_overhead + profile.cuts[cut].start;
}

double all_but(double leave) { return std::max(0.0, 1 - leave); }

}  // namespace

Status add_gate(Profile& profile, const GateShare& gate) {
  TIDELINE_TRY(Profile there, at_exit(profile, gate.exit));
  there.gates.clear();
  const auto exit =
      std::find_if(profile.exits.begin(), profile.exits.end(), [&](const ExitProfile& one) { return one.output == gate.exit; });
  const auto blocks = static_cast<std::uint32_t>(there.blocks.size());
  const std::uint32_t output_cut = blocks - std::min(blocks, gate.output_steps);
  // An output that the trunk makes within a block: that block is run once more for it.
  const std::uint32_t after = exit->after - (output_cut == exit->after && exit->after > 0 ? 1 : 0);
  if (after == blocks) return {};
  GateProfile added{.exit = gate.exit,
                    .after = after,
                    .share = gate.share,
                    .memory_bytes = segment_memory_bytes(there, after, blocks - 1),
                    .answer_bytes = there.cuts.back().bytes};
  if (after < output_cut) added.head += segment_time(there, after, output_cut - 1);
  if (output_cut < blocks) added.head += segment_time(there, output_cut, blocks - 1);
  const auto later = std::find_if(profile.gates.begin(), profile.gates.end(), [&](const auto& one) { return one.after > after; });
  profile.gates.insert(later, std::move(added));
  return {};
}

std::vector<Underway> underway_of(const Profile& profile) {
  std::vector<Underway> cuts(profile.cuts.size());
  for (std::uint32_t cut = 0; cut < cuts.size(); ++cut) {
    double left = 0;
    for (const GateProfile& gate : profile.gates) {
      if (gate.block() < cut) {
        left += gate.share;
        continue;
      }
      cuts[cut].leavers += gate.share;
      cuts[cut].leaver_bytes += gate.share * static_cast<double>(gate.answer_bytes);
    }
    cuts[cut].share = all_but(left);
  }
  return cuts;
}

double share_running(const Profile& profile, std::uint32_t block) {
  double left = 0;
  for (const GateProfile& gate : profile.gates) left += gate.after <= block ? gate.share : 0;
  return all_but(left);
}

double share_asking(const Profile& profile, std::size_t gate) {
  double left = 0;
  for (std::size_t before = 0; before < gate; ++before) left += profile.gates[before].share;
  return all_but(left);
}

Millis time_of_gates(const Profile& profile, std::uint32_t first_block, std::uint32_t last_block) {
  Millis time{0};
  std::uint32_t cut = first_block;
  for (const GateProfile& gate : profile.gates) {
    if (gate.block() < first_block || gate.block() > last_block) continue;
    time += gate.head;
    if (gate.after <= cut || gate.after > last_block) continue;
    cut = gate.after;
    time += cost_of_cut(profile, cut);
  }
  return time;
}

Millis time_to_leave(const Profile& profile, std::uint32_t first_block, std::size_t gate) {
  const std::uint32_t after = profile.gates[gate].after;
  TIDELINE_CHECK(first_block <= profile.gates[gate].block());
  Millis time{0};
  std::uint32_t cut = first_block;
  for (std::size_t passed = 0; passed <= gate; ++passed) {
    if (profile.gates[passed].block() < first_block) continue;
    time += profile.gates[passed].head;
    if (profile.gates[passed].after <= cut || profile.gates[passed].after == after) continue;
    cut = profile.gates[passed].after;
    time += cost_of_cut(profile, cut);
  }
  if (after == 0) return time;
  time += profile.segment_overhead + profile.cuts[first_block].start + profile.cuts[after].end;
  for (std::uint32_t block = first_block; block < after; ++block) time += profile.blocks[block].time;
  return time;
}

Bytes gate_memory_bytes(const Profile& profile, std::uint32_t block) {
  Bytes bytes = 0;
  for (const GateProfile& gate : profile.gates) bytes += gate.block() == block ? gate.memory_bytes : 0;
  return bytes;
}

}  // namespace tideline
