#include "runtime/dispatch/route_set.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <utility>

#include "core/base/error_kinds.h"
#include "core/base/refusals.h"

namespace tideline::dispatch {
namespace {

// The memory of a route that has given way is free only after its last request.
constexpr Millis kRoomWait{3000}, kRoomRetry{200};

bool has_session(const std::vector<RouteSet::Entry>& entries, SessionKey key) {
  return std::ranges::count(entries, key, &RouteSet::Entry::session) > 0;
}

}  // namespace

RouteSet::Session* RouteSet::find(SessionKey key) {
  const auto found = std::ranges::find(sessions_, key, &Session::key);
  return found == sessions_.end() ? nullptr : &*found;
}

void RouteSet::want(std::vector<WantedRoute> routes, bool takes_any) {
  Change change{.takes_any = takes_any};
  for (WantedRoute& route : routes) change.entries.push_back({.route = std::move(route)});
  match(change.entries);
  change_ = std::move(change);
  refusal_.reset();
}

void RouteSet::match(std::vector<Entry>& entries) {
  std::set<std::uint64_t> replicas;
  for (const bool needs_same_plan : {true, false})
    for (Entry& entry : entries)
      for (const Entry& present : present_) {
        const WantedRoute& wanted = entry.route;
        const Session* const session = find(present.session);
        if (entry.session != 0 || session == nullptr || has_session(entries, session->key)) continue;
        if (session->route.path != wanted.path || (needs_same_plan ? session->route.plan != wanted.plan : wanted.path.empty()))
          continue;
        // A change does not wait for an installation that may hang.
        if (session->running && (wanted.is_planned || session->running->is_of_change || present.route != wanted)) continue;
        if (!wanted.is_planned || replicas.insert(session->replica).second) entry.session = session->key;
      }
}

bool RouteSet::install(std::vector<Entry>& entries, std::size_t position) {
  Entry& entry = entries[position];
  entry.is_tried = true;
  if (entry.session == 0) {
    std::set<std::uint64_t> taken;
    for (const Entry& other : entries)
      if (other.route.is_planned && other.session != 0) taken.insert(find(other.session)->replica);
    std::uint64_t replica = entry.route.is_planned || taken.empty() ? 0 : *taken.begin();
    while (entry.route.is_planned && taken.contains(replica)) ++replica;
    entry.session = ++last_session_;
    sessions_.push_back({.key = entry.session, .route = entry.route, .replica = replica});
  }
  Session& session = *find(entry.session);
  if (session.running) return true;
  const bool works = !session.is_stale && !session.has_failed;
  const bool keeps_plan = works && session.route.plan == entry.route.plan;
  if (keeps_plan && session.has_its_shares && session.route.shares == entry.route.shares) return false;
  // A working route that only changes its cut keeps its requests, and a warm-up would make them late on a full node.
  session.is_warm = session.is_warm && works;
  session.is_stale = !keeps_plan;
  session.has_its_shares = false;
  session.running = actions_.emplace_back(RouteAction{.session = session.key,
                                                      .plan = entry.route.plan,
                                                      .shares = entry.route.shares,
                                                      .position = position,
                                                      .is_of_change = is_changing(),
                                                      .keeps_plan = keeps_plan,
                                                      .replica = session.replica});
  return true;
}

void RouteSet::finish(SessionKey key, const Status& outcome, Millis now) {
  Session* const session = find(key);
  if (session == nullptr || !session->running) return;
  const RouteAction action = *std::exchange(session->running, std::nullopt);
  std::vector<Entry>& entries = action.is_of_change && change_ ? change_->entries : present_;
  const auto entry = std::ranges::find(entries, key, &Entry::session);
  if (entry == entries.end() || entry->route.plan != action.plan) return;
  // A route that becomes a standby because its link is silent must be there when the link returns.
  if (!outcome && action.keeps_plan && !entry->route.is_planned && is_unreachable(outcome.error())) {
    session->route = entry->route;
    actions_.push_back({.kind = RouteAction::Kind::kYield, .session = key});
    return;
  }
  entry->error = outcome ? std::nullopt : std::optional(outcome.error());
  if (!outcome) {
    if (!action.is_of_change) note_failure(action.plan, now);
    // A planned route keeps its session, and with that its shares on the nodes that still work.
    if (!entry->route.is_planned) detach(key);
  } else if (action.kind == RouteAction::Kind::kWarm) {
    session->is_warm = true;
  } else {
    session->route = entry->route;
    session->has_its_shares = true;
    if (action.keeps_plan) return;
    session->id = ++last_id_;
    session->is_stale = session->has_failed = false;
  }
}

bool RouteSet::advance_change(Millis now) {
  std::vector<Entry>& entries = change_->entries;
  std::optional<Error> refusal;
  for (std::size_t i = 0; i < entries.size() && entries[i].route.is_planned; ++i) {
    const Entry& entry = entries[i];
    if ((!entry.is_tried && install(entries, i)) || find(entry.session)->running) return false;
    if (entry.error && !lacks_capacity(*entry.error)) return handle_refusal(Error(*entry.error), now);
    // The others go on, so that they upload their segments and return shares.
    if (!refusal) refusal = entry.error;
  }
  if (refusal) return handle_refusal(*refusal, now);
  const auto cold = std::ranges::find_if(entries, [&](const Entry& entry) { return needs_warm_up(entry); });
  if (cold == entries.end())
    commit();
  else
    find(cold->session)->running = actions_.emplace_back(RouteAction{.kind = RouteAction::Kind::kWarm,
                                                                     .session = cold->session,
                                                                     .plan = cold->route.plan,
                                                                     .position = static_cast<std::size_t>(cold - entries.begin()),
                                                                     .is_of_change = true});
  return false;
}

bool RouteSet::needs_warm_up(const Entry& entry) {
  if (!entry.route.is_planned || !entry.route.warms || has_given_way_ || find(entry.session)->is_warm) return false;
  // The task's share of a node has no room for a warm-up beside its requests.
  for (const auto& [node, share] : entry.route.shares)
    for (const Entry& present : present_)
      if (share.compute_ppm > 0 && present.session != 0 && std::ranges::count(present.route.nodes, node) > 0) return false;
  return true;
}

bool RouteSet::handle_refusal(const Error& error, Millis now) {
  Change& change = *change_;
  bool retries = false;
  if (is_share_refused(error)) {
    const bool has_replicas = change.entries.size() > 1 && change.entries[1].route.is_planned;
    retries = !std::exchange(change.has_yielded, true) && (has_replicas || !offered_.empty());
    if (retries) yield_shares(error);
  } else if (lacks_capacity(error)) {
    give_way(error, now);
    // Otherwise the restored route would take the room back before the owner's next attempt.
    retries = restores_ && change.gave_way_at && now - *change.gave_way_at < kRoomWait;
    change.resume_at = now + kRoomRetry;
  }
  if (retries) {
    for (Entry& entry : change.entries) entry = {.route = entry.route, .session = entry.session};
    return true;
  }
  if (change.takes_any) {
    for (const Entry& entry : change.entries)
      if (entry.error) fail(entry.session, now);
    commit();
  } else {
    refusal_ = error;
    change_.reset();
  }
  return false;
}

std::vector<SessionKey> RouteSet::in_the_way(const Error& refusal) const {
  const auto uses_node = [&](const auto& holder) { return std::ranges::count(holder.route.nodes, refusal.node) > 0; };
  const bool is_node_known = std::ranges::any_of(sessions_, uses_node);
  std::vector<SessionKey> keys;
  for (const Entry& entry : present_)
    if (entry.session != 0 && (!is_node_known || entry.route.nodes.empty() || uses_node(entry))) keys.push_back(entry.session);
  return keys;
}

void RouteSet::yield_shares(const Error& refusal) {
  const std::vector<Entry>& next = change_->entries;
  for (const SessionKey key : in_the_way(refusal)) {
    Session& session = *find(key);
    const auto heir = std::ranges::find_if(
        next, [&](const Entry& entry) { return entry.route.is_planned && find(entry.session)->replica == session.replica; });
    if (heir != next.end() && heir->session == key) continue;
    session.has_its_shares = false;
    actions_.push_back(
        {.kind = RouteAction::Kind::kYield, .session = key, .shares = heir != next.end() ? heir->route.shares : RouteShares()});
  }
}

// Only after a refusal, so that the next attempt has nothing left to upload.
void RouteSet::give_way(const Error& refusal, Millis now) {
  for (const SessionKey key : in_the_way(refusal)) {
    if (has_session(change_->entries, key)) continue;
    detach(key);
    has_given_way_ = true;
    change_->gave_way_at = now;
  }
}

void RouteSet::commit() {
  present_ = std::move(change_->entries);
  change_.reset();
  has_committed_ = true;
  has_given_way_ = false;
}

bool RouteSet::awaits_restore(const Entry& entry) const {
  const auto session = std::ranges::find(sessions_, entry.session, &Session::key);
  return restores_ && !change_ && (session == sessions_.end() || (!session->is_ready() && !session->running));
}

void RouteSet::publish() {
  std::vector<Offered> offered;
  for (std::size_t i = 0; i < present_.size(); ++i) {
    Session* const session = find(present_[i].session);
    if (session == nullptr || session->id == 0) continue;
    // A warm-up would only delay the requests that it is running by now.
    session->is_warm = session->is_warm || !change_;
    offered.push_back({i, session->key, session->id});
  }
  if (std::exchange(has_committed_, false) || offered != offered_) actions_.push_back({.kind = RouteAction::Kind::kOffer});
  offered_ = std::move(offered);
  std::erase_if(sessions_, [&](const Session& session) {
    if (has_session(present_, session.key) || (change_ && has_session(change_->entries, session.key))) return false;
    actions_.push_back({.kind = RouteAction::Kind::kRetire, .session = session.key, .plan = session.route.plan});
    return true;
  });
}

std::vector<RouteAction> RouteSet::step(Millis now) {
  std::erase_if(failures_, [&](const auto& known) { return now - known.second.last > schedule_.memory; });
  for (bool goes_on = true; goes_on;) goes_on = change_ && now >= change_->resume_at && advance_change(now);
  publish();
  for (std::size_t i = 0; i < present_.size() && !change_; ++i)
    if (const Entry& entry = present_[i]; !entry.is_tried || (awaits_restore(entry) && now >= retry_at(entry.route.plan)))
      (void)install(present_, i);
  return std::exchange(actions_, {});
}

void RouteSet::note_failure(PlanKey plan, Millis now) {
  Failures& known = failures_[plan];
  known = {now - known.last > schedule_.memory ? 1 : known.count + 1, now};
}

void RouteSet::fail(SessionKey key, Millis now, bool has_worked) {
  Session* const session = find(key);
  if (session == nullptr || std::exchange(session->has_failed, true)) return;
  if (has_worked) failures_.erase(session->route.plan);
  note_failure(session->route.plan, now);
}

void RouteSet::mark_lost() {
  for (Session& session : sessions_) session.is_stale = true;
}

void RouteSet::detach(SessionKey key) {
  for (Entry& entry : present_)
    if (entry.session == key) entry.session = 0;
  if (!change_) return;
  for (Entry& entry : change_->entries)
    if (entry.session == key) entry = {.route = entry.route};
}

void RouteSet::remove(SessionKey key) {
  detach(key);
  std::erase_if(sessions_, [&](const Session& session) { return session.key == key; });
}

Millis RouteSet::retry_at(PlanKey plan) const {
  const auto known = failures_.find(plan);
  if (known == failures_.end()) return Millis::min();
  return known->second.last + std::min(schedule_.longest, schedule_.first * std::exp2(known->second.count - 1));
}

std::optional<Millis> RouteSet::next_restore() const {
  std::optional<Millis> first;
  for (const Entry& entry : present_)
    if (awaits_restore(entry)) first = std::min(first.value_or(Millis::max()), retry_at(entry.route.plan));
  return first;
}

}  // namespace tideline::dispatch
