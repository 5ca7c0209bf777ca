// Rollout: the model version that a server's owner wants at its sites. Commands write it, and site_table.h carries it out. It is
// a stored format. A value.
#pragma once

#include <string>

#include "control/multisite/messages.h"

namespace tideline::multisite {

inline constexpr const char* kRolloutFile = "sites/rollout.json";

struct Rollout {
  Order wanted = {};
  Order settled = {};      // for the sites that `wanted` has not reached
  std::string first = {};  // the owner's choice; empty: any site that is up
  bool operator==(const Rollout&) const = default;
};

enum class Stage : std::uint8_t { kFirst, kAll, kStopped };

// How far the server is with a Rollout.
struct Progress {
  std::uint64_t number = 0;  // of Rollout::wanted
  Stage stage = Stage::kAll;
  std::string first = {};  // empty until one is chosen
  std::string why = {};    // it has stopped
  bool operator==(const Progress&) const = default;
};

Result<Rollout> read_rollout(const std::string& folder);
std::string rollout_text(const Rollout& rollout);
// `known`, if that is of this rollout; otherwise its beginning.
Progress progress_of(const Rollout& rollout, const Progress& known);

// These number the new order, at least with `now_s`, so that the numbers also grow after a restore from a backup.
//
// `next` has a version, a trial and the owner's confirmation.
Rollout rolled_out(const Rollout& rollout, const Progress& known, Order next, std::string first, std::uint64_t now_s);
// kInvalidArgument if there is nothing to confirm, or to return from.
Result<Rollout> confirmed(const Rollout& rollout, const Progress& known, std::uint64_t now_s);
Result<Rollout> returned(const Rollout& rollout, std::uint64_t now_s);

}  // namespace tideline::multisite
