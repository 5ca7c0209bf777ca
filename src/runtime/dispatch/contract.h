// What a plan tells the dispatcher: what a task is promised and allowed, and what its routes cost. Values.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/core_use.h"
#include "core/base/units.h"

namespace tideline::dispatch {

// A route that has failed is used again only under a new id.
using RouteId = std::uint64_t;

// The wire::Run::spare_rank of a task with this priority, -1000 to 1000.
constexpr std::uint16_t spare_rank_of(std::int64_t priority) { return static_cast<std::uint16_t>(priority + 1001); }
constexpr std::int64_t priority_of(std::uint16_t spare_rank) { return std::int64_t{spare_rank} - 1001; }

// How far the video of one lossy option may be lowered. Losses are shares of one frame's result.
struct VideoLevels {
  struct Level {
    std::uint8_t quantiser = 0;
    double extra_loss = 0;  // beyond that of the planned quality; above 0
    bool operator==(const Level&) const = default;
  };
  std::vector<Level> lower = {};  // by falling quality
  double income = 0;              // what each result of the option pays into the task's account of loss
  bool operator==(const VideoLevels&) const = default;
};

struct Contract {
  std::int64_t priority = 0;
  // Frames up to this rate go before all others. Further ones get the capacity that is left.
  double guaranteed_hz = 0;
  std::optional<Millis> deadline = {};  // from a frame's arrival
  // With a deadline: a frame that cannot be on time gives way to a newer one.
  bool may_drop = false;
  // Between the frames of a source that may drop; 0: unknown. It shows that a newer frame exists before the dispatcher has it.
  Millis period{0};
  // False: a frame runs on one route at a time, because a second run would draw its noise again.
  bool may_duplicate = true;
  // Tasks with the same group are served equally, however the plan has divided its reservations among them. Empty: none.
  std::string group = {};
  std::map<std::string, VideoLevels> video = {};  // by RouteTerms::option
  std::uint64_t fleet = 0;                        // as in wire::Urgency
  // It may drop only because its rate is lowered, so a frame that has been sent keeps its result.
  bool keeps_late_results = false;
  bool operator==(const Contract&) const = default;
};

// One cut between the last two nodes of a route. Times are predictions for idle nodes and links.
struct CutTerms {
  std::uint32_t blocks = 0;  // before the cut
  std::string codec = "raw";
  Bytes bytes = 0;    // that cross it
  Millis latency{0};  // of the whole route
  Millis gateway_time{0};
  Millis link_time{0};
  Millis server_time{0};
  bool operator==(const CutTerms&) const = default;
};

// The cuts among which a route's requests may choose (cut_ladder.h).
struct RouteCuts {
  std::string gateway = {};
  std::string server = {};
  int workers = 1;  // of the gateway
  CutTerms planned = {};
  std::vector<CutTerms> others = {};  // by rising blocks; only the first may have fewer than the planned one
  // Two are installed before they are needed, since loading them takes longest when the nodes are full.
  bool installs_ahead = false;
  bool operator==(const RouteCuts&) const = default;
};

// A route waits for at most two lanes, which it shares with all routes that name them. Times are predictions, which results
// correct.
struct RouteTerms {
  Millis latency{0};  // on idle nodes and links; 0: unknown
  // The node that runs its first blocks. Empty: the route does not wait for an engine.
  std::string engine = {};
  int workers = 1;
  Millis engine_time{0};
  // Its last link, together with the node behind it. Empty: the route does not wait for a link.
  std::string link = {};
  Millis link_time{0};  // for which a frame occupies the link or that node, whichever is longer
  // Its planned share of the frames, relative to the task's other routes. 0: a standby, for which nothing is reserved.
  double share = 1;
  // Of a route over a node with a power budget. 0: no limit.
  double rate_max_hz = 0;
  // A standby that is less accurate, and so takes a frame only if that would otherwise be late.
  bool is_last_resort = false;
  std::string option = {};  // the name of its lossy option; empty: it is exact
  CoreUse cores = CoreUse::kIdle;
  RouteCuts cuts = {};
  bool operator==(const RouteTerms&) const = default;
};

inline std::string link_lane(const std::string& from, const std::string& to) { return from + "->" + to + " "; }

struct RouteOffer {
  RouteId id = 0;
  RouteTerms terms = {};
};

}  // namespace tideline::dispatch
