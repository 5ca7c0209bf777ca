#include "control/multisite/rollout.h"

#include <algorithm>

#include "control/multisite/messages_json.h"
#include "control/site/folder.h"

namespace tideline::multisite {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Rollout, wanted, settled, first)

namespace {

bool is_new_version(const Order& order) { return order.number > 0 && order.withdrawn.empty(); }

std::uint64_t next_number(const Rollout& rollout, std::uint64_t now_s) { return std::max(rollout.wanted.number + 1, now_s); }

}  // namespace

Result<Rollout> read_rollout(const std::string& folder) {
  return site::read_record<Rollout>(site::path_in(folder, kRolloutFile));
}

std::string rollout_text(const Rollout& rollout) { return site::stored_record(rollout); }

Progress progress_of(const Rollout& rollout, const Progress& known) {
  if (known.number == rollout.wanted.number) return known;
  if (!is_new_version(rollout.wanted)) return {.number = rollout.wanted.number};
  return {.number = rollout.wanted.number, .stage = Stage::kFirst, .first = rollout.first};
}

Rollout rolled_out(const Rollout& rollout, const Progress& known, Order next, std::string first, std::uint64_t now_s) {
  next.number = next_number(rollout, now_s);
  const bool has_settled = progress_of(rollout, known).stage == Stage::kAll && next.id != rollout.wanted.id;
  return {.wanted = std::move(next), .settled = has_settled ? rollout.wanted : rollout.settled, .first = std::move(first)};
}

Result<Rollout> confirmed(const Rollout& rollout, const Progress& known, std::uint64_t now_s) {
  if (!is_new_version(rollout.wanted)) return Error{ErrorCode::kInvalidArgument, "--confirm: no version is being rolled out"};
  Order next = rollout.wanted;
  next.is_confirmed = true;
  return rolled_out(rollout, known, std::move(next), progress_of(rollout, known).first, now_s);
}

Result<Rollout> returned(const Rollout& rollout, std::uint64_t now_s) {
  if (!is_new_version(rollout.wanted))
    return Error{ErrorCode::kInvalidArgument,
                 rollout.wanted.number == 0 ? "--previous: no version has been rolled out yet"
                                            : "--previous: the sites have been sent back already; name a model to roll it out"};
  Order back = rollout.settled;
  back.number = next_number(rollout, now_s);
  back.withdrawn = rollout.wanted.id;
  return Rollout{.wanted = back, .settled = back};
}

}  // namespace tideline::multisite
