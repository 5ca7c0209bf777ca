// RouteSet: decides when the routes of one task are installed, warmed, offered and retired (docs/internals/route-set.md). A pure
// state machine without clock, thread or socket.
//
//   routes.want({planned, standby});
//   for (const RouteAction& action : routes.step(now)) perform(action);
//   routes.finish(action.session, outcome, now);   // of kInstall and kWarm; then step() again
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "net/wire/messages.h"
#include "runtime/dispatch/contract.h"

namespace tideline::dispatch {

// Equal for routes with the same stages, whatever their shares.
using PlanKey = std::uint32_t;
// The connections of one route, and what is installed over them. 0: none.
using SessionKey = std::uint64_t;
using RouteShares = std::map<std::string, wire::Share, std::less<>>;  // by node

struct WantedRoute {
  PlanKey plan = 0;
  std::string path = {};                // Plans with the same path follow each other in one session. Empty: they do not.
  std::vector<std::string> nodes = {};  // empty: unknown
  RouteShares shares = {};
  bool is_planned = false;  // The previous routes stay until all planned ones work.
  bool warms = false;
  bool operator==(const WantedRoute&) const = default;
};

struct RouteAction {
  enum class Kind : std::uint8_t {
    kInstall,
    kWarm,
    kYield,   // keep no more than `shares`
    kOffer,   // offered() has changed
    kRetire,  // end the session after its last request, and cancel its installation
  };
  Kind kind = Kind::kInstall;
  SessionKey session = 0;
  PlanKey plan = 0;
  RouteShares shares = {};
  // Of kInstall and kWarm:
  std::size_t position = 0;   // among the wanted routes
  bool is_of_change = false;  // Those are the routes of the change in progress, and not the present ones.
  bool keeps_plan = false;    // Only its shares differ.
  std::uint64_t replica = 0;  // Each planned route has its own account, since their shares of a gateway add up.
};

struct RetrySchedule {
  Millis first{1000};  // doubles with each failure
  Millis longest{16'000};
  Millis memory{60'000};  // Failures are forgotten after so long without another.
};

class RouteSet {
 public:
  struct Session {
    SessionKey key = 0;
    WantedRoute route = {};  // as it is on the nodes
    RouteId id = 0;          // 0 until it is installed; new for each plan, and after a failure
    std::uint64_t replica = 0;
    std::optional<RouteAction> running = {};
    bool is_stale = true;  // The nodes may have another plan, or none.
    bool has_failed = false;
    bool has_its_shares = false;
    bool is_warm = false;

    bool is_ready() const { return id != 0 && !has_failed; }
  };
  struct Entry {
    WantedRoute route = {};
    SessionKey session = 0;
    bool is_tried = false;
    std::optional<Error> error = {};  // of its last installation
  };
  struct Offered {
    std::size_t position = 0;  // in present()
    SessionKey session = 0;
    RouteId id = 0;
    bool operator==(const Offered&) const = default;
  };

  // `restores`: it installs a failed route again after a back-off. Otherwise the next want() does.
  explicit RouteSet(bool restores = false) : restores_(restores) {}
  void set_schedule(const RetrySchedule& schedule) { schedule_ = schedule; }

  // Begins a change. With `takes_any`, it holds even if its planned routes fail. REQUIRES: planned routes come first.
  void want(std::vector<WantedRoute> routes, bool takes_any = false);
  std::vector<RouteAction> step(Millis now);
  void finish(SessionKey key, const Status& outcome, Millis now);
  // A request has failed on it. `has_worked` starts the back-off again.
  void fail(SessionKey key, Millis now, bool has_worked = false);
  // Nodes have lost their plans, so the next change installs all routes again.
  void mark_lost();
  // The owner has ended this session itself.
  void remove(SessionKey key);

  bool is_changing() const { return change_.has_value(); }
  // Why the last change was given up. The previous routes are then still present.
  const std::optional<Error>& refusal() const { return refusal_; }
  const std::vector<Entry>& present() const { return present_; }
  const std::vector<Session>& sessions() const { return sessions_; }
  // Also those that have failed, which the dispatcher leaves out itself.
  const std::vector<Offered>& offered() const { return offered_; }
  // When the back-off of the plan ends.
  Millis retry_at(PlanKey plan) const;
  // When step() will restore a route.
  std::optional<Millis> next_restore() const;

 private:
  struct Change {
    std::vector<Entry> entries = {};
    bool takes_any = false;
    bool has_yielded = false;
    Millis resume_at = Millis::min();
    std::optional<Millis> gave_way_at = {};
  };
  struct Failures {
    int count = 0;
    Millis last{0};
  };

  Session* find(SessionKey key);
  void match(std::vector<Entry>& entries);
  // False: the route is installed as it is wanted.
  bool install(std::vector<Entry>& entries, std::size_t position);
  // These return whether the change can go on at once.
  bool advance_change(Millis now);
  bool handle_refusal(const Error& error, Millis now);
  bool needs_warm_up(const Entry& entry);
  // The present sessions that may hold what the refused route lacks.
  std::vector<SessionKey> in_the_way(const Error& refusal) const;
  void yield_shares(const Error& refusal);
  void give_way(const Error& refusal, Millis now);
  void commit();
  bool awaits_restore(const Entry& entry) const;
  void publish();
  void detach(SessionKey key);
  void note_failure(PlanKey plan, Millis now);

  bool restores_;
  RetrySchedule schedule_;
  std::vector<Session> sessions_;
  std::vector<Entry> present_;
  std::optional<Change> change_;
  std::optional<Error> refusal_;
  std::vector<Offered> offered_;
  std::map<PlanKey, Failures> failures_;
  std::vector<RouteAction> actions_;  // of the step in progress
  SessionKey last_session_ = 0;
  RouteId last_id_ = 0;
  bool has_committed_ = false;  // since the last offer
  bool has_given_way_ = false;  // Requests are waiting for the next routes, which therefore get no warm-up.
};

}  // namespace tideline::dispatch
