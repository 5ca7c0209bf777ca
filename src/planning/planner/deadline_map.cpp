#include "planning/planner/deadline_map.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <optional>
#include <utility>

#include "planning/planner/exits.h"
#include "planning/planner/search/walks.h"
#include "planning/planner/what_if.h"

namespace tideline {

// What is internal has names of its own, as sources of a folder are compiled as one.
namespace deadline_map {
namespace {

// Lines of one map. Problems of many hundred blocks may have more, each hardly better than the next.
constexpr std::size_t kLinesMax = 200;
// Each link costs at least two runs of the planner. In a larger cluster only those that some plan crosses are varied alone.
constexpr std::size_t kSearchedLinksMax = 16;

// A latency over u = 1/factor.
struct Line {
  double fixed = 0;
  double slope = 0;
  double operator()(double u) const { return fixed + slope * u; }
};

Line line_of(const DeadlinePlan& plan, std::span<const std::uint32_t> links) {
  Line line{plan.fixed_ms, 0};
  for (std::size_t link = 0; link < plan.link_ms.size(); ++link) {
    const bool changes = std::find(links.begin(), links.end(), link) != links.end();
    (changes ? line.slope : line.fixed) += plan.link_ms[link];
  }
  return line;
}

std::optional<double> meeting(const Line& left, const Line& right) {
  const double fall = left.slope - right.slope;
  if (fall == 0) return std::nullopt;
  return (right.fixed - left.fixed) / fall;
}

DeadlinePlan follow_links(PlanResult result, const Cluster& cluster) {
  DeadlinePlan plan{.plan = std::move(result.plan), .estimate = std::move(result.estimate), .values = result.values};
  plan.link_ms.resize(cluster.links.size());
  for (const HopEstimate& hop : plan.estimate.hops) plan.link_ms[hop.link] += (hop.forward + hop.back).count();
  plan.fixed_ms = plan.values.latency_ms;
  for (const double time : plan.link_ms) plan.fixed_ms -= time;
  return plan;
}

// The fastest plans of one ending, whatever the links carry.
class Envelope {
 public:
  Envelope(const PlanRequest& ending, std::vector<DeadlinePlan>& plans, const std::function<Status(Plan&)>& amend)
      : ending_(ending), plans_(plans), amend_(amend) {}

  Status look_along(std::span<const std::uint32_t> links) {
    links_ = links;
    TIDELINE_TRY(const std::size_t fast, best_at(1 / kWhatIfFactorMax));
    TIDELINE_TRY(const std::size_t slow, best_at(kWhatIfFactorMax));
    return between(1 / kWhatIfFactorMax, fast, kWhatIfFactorMax, slow);
  }

  // The fastest plan that crosses none of these links, if there is one: it may lose at every bandwidth, and still be needed.
  Status look_without(std::span<const std::uint32_t> links) {
    Cluster cluster = *ending_.cost.cluster;
    cluster.links.clear();
    for (std::uint32_t link = 0; link < ending_.cost.cluster->links.size(); ++link)
      if (std::ranges::find(links, link) == links.end()) cluster.links.push_back(ending_.cost.cluster->links[link]);
    const auto found = best_on(cluster);
    return found || found.error().code != ErrorCode::kCancelled ? Status() : Status(found.error());
  }

 private:
  Line line(std::size_t plan) const { return line_of(plans_[plan], links_); }

  // Of two neighbours on the lower edge of all lines: whether another one lies below where they meet.
  Status between(double from, std::size_t left, double to, std::size_t right) {
    const std::optional<double> meets = meeting(line(left), line(right));
    if (!meets || !(*meets > from && *meets < to) || plans_.size() >= kLinesMax) return {};
    TIDELINE_TRY(const std::size_t found, best_at(*meets));
    if (!(line(found)(*meets) < line(left)(*meets) * (1 - kSameValue))) return {};
    TIDELINE_CHECK_OK(between(from, left, *meets, found));
    return between(*meets, found, to, right);
  }

  // The position of the fastest plan there; it is kept once.
  Result<std::size_t> best_at(double u) {
    Cluster cluster = *ending_.cost.cluster;
    for (const std::uint32_t link : links_) {
      cluster.links[link].bytes_per_s /= u;
      cluster.links[link].back_bytes_per_s /= u;
    }
    return best_on(cluster);
  }

  Result<std::size_t> best_on(const Cluster& cluster) {
    PlanRequest request = ending_;
    request.cost.cluster = &cluster;
    TIDELINE_TRY(PlanResult found, plan_to_end(request, "auto"));
    if (amend_) TIDELINE_CHECK_OK(amend_(found.plan));
    const auto known =
        std::find_if(plans_.begin(), plans_.end(), [&](const DeadlinePlan& plan) { return plan.plan == found.plan; });
    if (known != plans_.end()) return static_cast<std::size_t>(known - plans_.begin());
    TIDELINE_TRY(found.estimate, estimate(ending_.cost, found.plan));
    found.values = values_of(found.estimate);
    plans_.push_back(follow_links(std::move(found), *ending_.cost.cluster));
    return plans_.size() - 1;
  }

  const PlanRequest& ending_;
  std::vector<DeadlinePlan>& plans_;
  const std::function<Status(Plan&)>& amend_;
  std::span<const std::uint32_t> links_;
};

// Those along which bandwidths change: each link alone that some plan crosses, and all of them together.
std::vector<std::vector<std::uint32_t>> axes_of(const std::vector<std::uint32_t>& crossed) {
  std::vector<std::vector<std::uint32_t>> axes;
  for (const std::uint32_t link : crossed) axes.push_back({link});
  if (crossed.size() != 1) axes.push_back(crossed);
  return axes;
}

std::vector<std::uint32_t> crossed_by(const std::vector<DeadlinePlan>& plans) {
  std::vector<std::uint32_t> links;
  for (const DeadlinePlan& plan : plans)
    for (const HopEstimate& hop : plan.estimate.hops) links.push_back(hop.link);
  std::sort(links.begin(), links.end());
  links.erase(std::unique(links.begin(), links.end()), links.end());
  return links;
}

// Leaves the plans that are chosen somewhere, the widest ranges first where there are too many.
void keep_chosen(DeadlineMap& map, double deadline_ms) {
  std::vector<std::pair<double, std::size_t>> widths(map.plans.size());
  for (std::size_t i = 0; i < widths.size(); ++i) widths[i].second = i;
  for (const std::vector<std::uint32_t>& links : axes_of(map.links))
    for (const DeadlineMap::Range& range : map.along(links, deadline_ms))
      widths[range.plan].first = std::max(widths[range.plan].first, std::log(range.to) - std::log(range.from));
  std::stable_sort(widths.begin(), widths.end(), [](const auto& left, const auto& right) { return left.first > right.first; });
  std::vector<bool> is_kept(map.plans.size());
  for (std::size_t i = 0; i < std::min(widths.size(), kDeadlinePlansMax); ++i) is_kept[widths[i].second] = widths[i].first > 0;
  std::vector<DeadlinePlan> kept;
  for (std::size_t i = 0; i < is_kept.size(); ++i)
    if (is_kept[i]) kept.push_back(std::move(map.plans[i]));
  map.plans = std::move(kept);
  map.links = crossed_by(map.plans);
}

}  // namespace
}  // namespace deadline_map

double DeadlinePlan::latency_ms(std::span<const double> links) const {
  double latency = fixed_ms;
  for (std::size_t i = 0; i < link_ms.size(); ++i)
    if (link_ms[i] > 0) latency += link_ms[i] / links[i];
  return latency;
}

std::size_t DeadlineMap::choose(std::span<const double> factors, double deadline_ms, std::span<const double> late_ms) const {
  struct Seen {
    bool in_time = false;
    double accuracy = 0;
    double latency_ms = 0;
  };
  const auto is_better = [](const Seen& left, const Seen& right) {
    if (left.in_time != right.in_time) return left.in_time;
    if (left.in_time && std::abs(left.accuracy - right.accuracy) > kSameValue) return left.accuracy > right.accuracy;
    return left.latency_ms < right.latency_ms * (1 - kSameValue);
  };
  std::size_t best = 0;
  Seen of_best;
  for (std::size_t i = 0; i < plans.size(); ++i) {
    const double latency = plans[i].latency_ms(factors) + (late_ms.empty() ? 0 : late_ms[i]);
    const Seen seen{keeps(Objective::kLatency, latency, deadline_ms), plans[i].values.accuracy, latency};
    if (i > 0 && !is_better(seen, of_best)) continue;
    best = i;
    of_best = seen;
  }
  return best;
}

std::vector<DeadlineMap::Range> DeadlineMap::along(std::span<const std::uint32_t> changing, double deadline_ms) const {
  using deadline_map::Line;
  std::vector<Line> lines;
  for (const DeadlinePlan& plan : plans) lines.push_back(deadline_map::line_of(plan, changing));
  // The choice changes only where two plans are equally fast, or one begins to be late.
  std::vector<double> bounds;
  const auto add = [&](std::optional<double> u) {
    if (u && *u > 0 && std::isfinite(*u)) bounds.push_back(1 / *u);
  };
  for (std::size_t i = 0; i < lines.size(); ++i) {
    add(deadline_map::meeting(lines[i], {deadline_ms, 0}));
    for (std::size_t j = 0; j < i; ++j) add(deadline_map::meeting(lines[i], lines[j]));
  }
  std::sort(bounds.begin(), bounds.end());
  bounds.push_back(std::numeric_limits<double>::infinity());
  std::vector<Range> ranges;
  double from = 0;
  for (const double to : bounds) {
    if (!(to > from * (1 + kSameValue))) continue;
    const double middle = from == 0 ? (std::isfinite(to) ? to / 2 : 1) : std::isfinite(to) ? std::sqrt(from * to) : 2 * from;
    std::vector<double> factors(plans.front().link_ms.size(), 1.0);
    for (const std::uint32_t link : changing) factors[link] = middle;
    const std::size_t plan = choose(factors, deadline_ms);
    if (!ranges.empty() && ranges.back().plan == plan)
      ranges.back().to = to;
    else
      ranges.push_back({from, to, plan});
    from = to;
  }
  return ranges;
}

Result<DeadlineMap> make_deadline_map(const PlanRequest& request, double deadline_ms, const std::function<Status(Plan&)>& amend) {
  PlanRequest asked = request;
  asked.question.objective = Objective::kAccuracy;
  asked.question.limits = {};
  const Endings endings(asked);
  DeadlineMap map;
  std::optional<Error> refused;
  for (const Ending& ending : endings.all()) {
    PlanRequest fastest = ending.request;
    fastest.question.objective = Objective::kLatency;
    std::vector<DeadlinePlan> plans;
    deadline_map::Envelope envelope(fastest, plans, amend);
    std::vector<std::uint32_t> all(request.cost.cluster->links.size());
    for (std::uint32_t link = 0; link < all.size(); ++link) all[link] = link;
    Status looked = envelope.look_along(all);
    // A link that no plan crosses so far may be worth crossing once it alone is faster.
    if (looked && all.size() > 1)
      for (const std::uint32_t link : all.size() <= deadline_map::kSearchedLinksMax ? all : deadline_map::crossed_by(plans))
        if (looked) looked = envelope.look_along({&link, 1});
    for (const std::vector<std::uint32_t>& links : deadline_map::axes_of(deadline_map::crossed_by(plans)))
      if (looked) looked = envelope.look_without(links);
    if (!looked && looked.error().code != ErrorCode::kInfeasible) return std::move(looked).error();
    if (!looked && !refused) refused = std::move(looked).error();
    for (DeadlinePlan& plan : plans) map.plans.push_back(std::move(plan));
  }
  if (map.plans.empty()) return std::move(*refused);
  map.links = deadline_map::crossed_by(map.plans);
  deadline_map::keep_chosen(map, deadline_ms);
  return map;
}

}  // namespace tideline
