#include "fleet_referee.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <map>
#include <numeric>
#include <queue>
#include <tuple>

namespace tideline::fleet {
namespace {

constexpr double kLateMost = 0.01;
constexpr double kNever = std::numeric_limits<double>::infinity();

struct Step {
  bool is_link = false;
  std::size_t where = 0;
  double takes_s = 0;  // alone
  double then_s = 0;
};

std::size_t link_count(const SiteNumbers& site) { return 2 * (site.gateways.size() * site.clouds + site.devices.size()); }
double workers_at(const SiteNumbers& site, std::size_t engine) {
  return engine < site.gateways.size() ? 1 : static_cast<double>(site.cloud_workers);
}

// Engines are the gateways and then the clouds. Links are the uplinks and then those of devices, each in two directions.
std::vector<Step> steps_of(const SiteNumbers& site, const SiteNumbers::Task& task, const Route& route) {
  const SiteNumbers::Model& model = site.models[task.model];
  const std::size_t gateway = site.gateway_of(task), gateways = site.gateways.size(), all = model.block_ms.size();
  const std::size_t access = 2 * (gateways * site.clouds + task.source), uplink = 2 * (gateway * site.clouds + route.cloud);
  const auto over = [&](std::size_t cut, double mbit_s) { return model.cut_bytes[cut] * 8e-6 / mbit_s; };
  const SiteNumbers::Gateway& own = site.gateways[gateway];
  std::vector<Step> steps;
  if (task.at_device) steps.push_back({true, access, over(0, site.devices[task.source].mbit_s), 0.0005});
  if (route.blocks > 0) steps.push_back({false, gateway, site.run_ms(task, 0, route.blocks, own.slowdown) / 1e3});
  if (route.blocks < all) {
    steps.push_back({true, uplink, over(route.blocks, own.mbit_s), own.rtt_ms / 2e3});
    steps.push_back({false, gateways + route.cloud, site.run_ms(task, route.blocks, all, site.cloud_slowdown) / 1e3});
    steps.push_back({true, uplink + 1, over(all, own.mbit_s), own.rtt_ms / 2e3});
  }
  if (task.at_device) steps.push_back({true, access + 1, over(all, site.devices[task.source].mbit_s), 0.0005});
  return steps;
}

auto numbers_of(const SiteNumbers::Task& task) {
  return std::tuple(task.model, task.at_device, task.source, task.rate_hz, task.deadline_ms);
}

template <class Value>
using MinHeap = std::priority_queue<Value, std::vector<Value>, std::greater<>>;

class Simulation {
 public:
  Simulation(const SiteNumbers& site, const Choice& choice, std::uint64_t seed)
      : site_(site), random_(seed), links_(link_count(site)), engines_(site.gateways.size() + site.clouds) {
    std::map<std::pair<decltype(numbers_of({})), std::vector<Route>>, std::size_t> tallies;
    for (std::size_t j = 0; j < site.tasks.size(); ++j) {
      if (choice[j].empty()) continue;
      const SiteNumbers::Task& task = site.tasks[j];
      Source source{.task = j, .gap_s = 1 / task.rate_hz, .deadline_s = task.deadline_ms / 1e3};
      for (const Route& route : choice[j]) source.routes.push_back(steps_of(site, task, route));
      source.tally = tallies.try_emplace({numbers_of(task), choice[j]}, tallies.size()).first->second;
      longest_gap_s_ = std::max(longest_gap_s_, source.gap_s);
      longest_deadline_s_ = std::max(longest_deadline_s_, source.deadline_s);
      sources_.push_back(std::move(source));
    }
    tallies_.resize(tallies.size());
    for (const Source& source : sources_) tallies_[source.tally].rate_hz += 1 / source.gap_s;
  }

  bool is_overloaded() const {
    std::vector<double> links(links_.size()), engines(engines_.size());
    for (const Source& source : sources_)
      for (const std::vector<Step>& steps : source.routes)
        for (const Step& step : steps) {
          double& load = (step.is_link ? links : engines)[step.where];
          load += step.takes_s / source.gap_s / static_cast<double>(source.routes.size());
          if (load >= (step.is_link ? 1 : workers_at(site_, step.where))) return true;
        }
    return false;
  }

  // False if it has ended early, because some task is clearly late.
  bool run(double seconds, bool may_end_early) {
    if (sources_.empty()) return true;
    // Periodic sources are in their steady state after one period. Random ones need longer, and no restarts for their phases.
    const double counted_s = site_.periodic ? 2 * longest_gap_s_ : seconds / 10;
    const double warm_up_s = site_.periodic ? std::max(longest_gap_s_, longest_deadline_s_) : counted_s / 10;
    for (double done_s = 0; done_s < seconds; done_s += counted_s) {
      episode(warm_up_s, warm_up_s + counted_s);
      // With fixed phases a source repeats its fate, so an episode may be a single sample.
      const auto is_clearly_late = [&](const Tally& tally) {
        return tally.late > kLateMost * tally.rate_hz * (seconds + counted_s) ||
               tally.late > 3 * kLateMost * tally.sent + tally.rate_hz * counted_s;
      };
      if (may_end_early && std::any_of(tallies_.begin(), tallies_.end(), is_clearly_late)) return false;
    }
    return true;
  }

  std::vector<double> late_parts() const {
    std::vector<double> parts(site_.tasks.size());
    for (const Source& source : sources_) parts[source.task] = tallies_[source.tally].late / tallies_[source.tally].sent;
    return parts;
  }

 private:
  enum What : std::uint8_t { kComputed, kCarried, kArrives };
  struct Event {
    double at = 0;
    std::uint32_t which = 0;
    What what = kArrives;
    bool operator>(const Event& other) const { return at > other.at; }
  };
  struct Source {
    std::size_t task = 0;
    double gap_s = 0;
    double deadline_s = 0;
    std::vector<std::vector<Step>> routes = {};
    std::size_t tally = 0;
    std::size_t sent = 0;
  };
  struct Tally {
    double rate_hz = 0, sent = 0, late = 0;
  };
  struct Request {
    std::uint32_t source = 0;
    const Step* step = nullptr;
    const Step* end = nullptr;
    double began = 0;
    double due = 0;    // as nodes see it: they do not count the time on links
    double since = 0;  // at this step
    double left_s = 0;
  };
  struct Link {
    double seen_at = 0;
    double next_at = kNever;
    std::vector<std::uint32_t> sending = {};
    std::vector<std::uint32_t> behind = {};  // a request of their own connection
  };
  struct Engine {
    double busy = 0;
    MinHeap<std::pair<double, std::uint32_t>> waiting = {};
  };

  double next_gap(const Source& source) { return source.gap_s * (site_.periodic ? 1 : -std::log1p(-random_.unit())); }

  void episode(double count_from, double count_until) {
    count_from_ = count_from;
    count_until_ = count_until;
    requests_.clear();
    MinHeap<std::pair<double, std::uint32_t>> arrivals;
    for (std::uint32_t n = 0; n < sources_.size(); ++n) arrivals.emplace(sources_[n].gap_s * random_.unit(), n);
    // Later requests can still overtake those that count.
    const double end = count_until + longest_deadline_s_;
    while (!events_.empty() || arrivals.top().first < end) {
      if (const auto [at, n] = arrivals.top(); at < end && (events_.empty() || at < events_.top().at)) {
        Source& source = sources_[n];
        arrivals.pop();
        arrivals.emplace(at + next_gap(source), n);
        const std::vector<Step>& steps = source.routes[source.sent++ % source.routes.size()];
        now_ = at;
        requests_.push_back({n, steps.data(), steps.data() + steps.size(), at, at + source.deadline_s});
        begin_step(static_cast<std::uint32_t>(requests_.size() - 1));
        continue;
      }
      const Event event = events_.top();
      events_.pop();
      now_ = event.at;
      if (event.what == kArrives) {
        begin_step(event.which);
      } else if (event.what == kComputed) {
        const std::size_t engine = requests_[event.which].step++->where;
        engines_[engine].busy -= 1;
        start_run(engine);
        begin_step(event.which);
      } else if (links_[event.which].next_at == now_) {
        carried(event.which);
      }
    }
  }

  void begin_step(std::uint32_t id) {
    Request& request = requests_[id];
    if (request.step == request.end) {
      if (request.began < count_from_ || request.began >= count_until_) return;
      const Source& source = sources_[request.source];
      tallies_[source.tally].sent += 1;
      if (now_ - request.began > source.deadline_s * (1 + 1e-9)) tallies_[source.tally].late += 1;
    } else if (!request.step->is_link) {
      engines_[request.step->where].waiting.emplace(request.due, id);
      start_run(request.step->where);
    } else {
      Link& link = links_[request.step->where];
      advance(link);
      request.since = now_;
      request.left_s = request.step->takes_s;
      (of_source(link.sending, request.source) == link.sending.end() ? link.sending : link.behind).push_back(id);
      foresee(request.step->where);
    }
  }

  void start_run(std::size_t which) {
    Engine& engine = engines_[which];
    if (engine.waiting.empty() || engine.busy == workers_at(site_, which)) return;
    const std::uint32_t id = engine.waiting.top().second;
    engine.waiting.pop();
    engine.busy += 1;
    events_.push({now_ + requests_[id].step->takes_s, id, kComputed});
  }

  std::vector<std::uint32_t>::iterator of_source(std::vector<std::uint32_t>& ids, std::uint32_t source) const {
    return std::find_if(ids.begin(), ids.end(), [&](std::uint32_t id) { return requests_[id].source == source; });
  }
  std::vector<std::uint32_t>::iterator first_to_end(Link& link) const {
    return std::min_element(link.sending.begin(), link.sending.end(),
                            [&](std::uint32_t a, std::uint32_t b) { return requests_[a].left_s < requests_[b].left_s; });
  }
  void advance(Link& link) {
    for (const std::uint32_t id : link.sending)
      requests_[id].left_s -= (now_ - link.seen_at) / static_cast<double>(link.sending.size());
    link.seen_at = now_;
  }
  void foresee(std::size_t which) {
    Link& link = links_[which];
    link.next_at = kNever;
    if (link.sending.empty()) return;
    link.next_at = now_ + std::max(0.0, requests_[*first_to_end(link)].left_s) * static_cast<double>(link.sending.size());
    events_.push({link.next_at, static_cast<std::uint32_t>(which), kCarried});
  }
  void carried(std::size_t which) {
    Link& link = links_[which];
    advance(link);
    const auto done = first_to_end(link);
    Request& request = requests_[*done];
    const double arrives = now_ + request.step++->then_s;
    request.due += arrives - request.since;
    events_.push({arrives, *done, kArrives});
    link.sending.erase(done);
    if (const auto next = of_source(link.behind, request.source); next != link.behind.end()) {
      link.sending.push_back(*next);
      link.behind.erase(next);
    }
    foresee(which);
  }

  const SiteNumbers& site_;
  schedule::Random random_;
  std::vector<Link> links_;
  std::vector<Engine> engines_;
  std::vector<Source> sources_;
  std::vector<Tally> tallies_;
  std::vector<Request> requests_;
  MinHeap<Event> events_;
  double longest_gap_s_ = 0, longest_deadline_s_ = 0;
  double now_ = 0, count_from_ = 0, count_until_ = 0;
};

// Removes some tasks and refills, judged by short simulations.
class ReferenceSearch {
 public:
  ReferenceSearch(const SiteNumbers& site, double seconds) : site_(site), seconds_(seconds) {
    std::map<decltype(numbers_of({})), std::vector<std::size_t>> kinds;
    for (std::size_t j = 0; j < site.tasks.size(); ++j) kinds[numbers_of(site.tasks[j])].push_back(j);
    for (auto& [numbers, tasks] : kinds) kinds_.push_back(std::move(tasks));
  }

  Choice run(Choice best, std::size_t rounds) {
    fill(best, 0, true);
    for (std::size_t round = 0; round < rounds && running(best) < best.size(); ++round) {
      Choice choice = best;
      const std::vector<std::size_t>& kind = kinds_[below(kinds_.size())];
      if (below(3) == 0) {
        for (const std::size_t j : kind) choice[j].clear();
      } else {
        for (std::size_t n = 2 + below(6); n > 0; --n) choice[below(choice.size())].clear();
      }
      fill(choice, 1, false);
      if (running(choice) >= running(best) && all_in_time(site_, choice, seconds_, 2)) best = std::move(choice);
    }
    return best;
  }

 private:
  std::size_t below(std::size_t count) { return random_.below(static_cast<std::uint32_t>(count)); }

  // The lightest routes first, in an order that `noise` perturbs.
  void fill(Choice& choice, double noise, bool confirms_each) {
    std::vector<std::tuple<double, std::size_t, Route>> options;
    for (std::size_t k = 0; k < kinds_.size(); ++k) {
      const SiteNumbers::Task& task = site_.tasks[kinds_[k].front()];
      const std::size_t all = site_.models[task.model].block_ms.size();
      for (std::size_t blocks = 0; blocks <= all; ++blocks)
        for (std::size_t cloud = 0; cloud < (blocks == all ? 1 : site_.clouds); ++cloud) {
          if (site_.alone_ms(task, blocks) > task.deadline_ms) continue;
          double load = 0;
          for (const Step& step : steps_of(site_, task, {blocks, cloud}))
            load += step.takes_s * task.rate_hz / (step.is_link ? 1 : workers_at(site_, step.where));
          options.emplace_back(load * std::exp(noise * random_.uniform(-1, 1)), k, Route{blocks, cloud});
        }
    }
    std::sort(options.begin(), options.end());
    for (const auto& [load, k, route] : options)
      for (const std::size_t j : kinds_[k]) {
        if (!choice[j].empty()) continue;
        choice[j] = {route};
        if (all_in_time(site_, choice, seconds_ / 8, 3) && (!confirms_each || all_in_time(site_, choice, seconds_, 2))) continue;
        choice[j].clear();
        break;
      }
  }

  const SiteNumbers& site_;
  const double seconds_;
  std::vector<std::vector<std::size_t>> kinds_;
  schedule::Random random_{7};
};

}  // namespace

std::vector<double> late_parts(const SiteNumbers& site, const Choice& choice, double seconds, std::uint64_t seed) {
  Simulation simulation(site, choice, seed);
  simulation.run(seconds, false);
  return simulation.late_parts();
}

bool all_in_time(const SiteNumbers& site, const Choice& choice, double seconds, std::uint64_t seed) {
  Simulation simulation(site, choice, seed);
  if (simulation.is_overloaded() || !simulation.run(seconds, true)) return false;
  const std::vector<double> late = simulation.late_parts();
  return std::all_of(late.begin(), late.end(), [](double part) { return part <= kLateMost; });
}

std::size_t running(const Choice& choice) {
  return static_cast<std::size_t>(
      std::count_if(choice.begin(), choice.end(), [](const auto& routes) { return !routes.empty(); }));
}

Choice improved_choice(const SiteNumbers& site, Choice start, double seconds, std::size_t rounds) {
  return ReferenceSearch(site, seconds).run(std::move(start), rounds);
}

std::vector<std::size_t> most_in_time(const SiteNumbers& site, double seconds) {
  std::vector<std::size_t> order(site.tasks.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::stable_sort(order.begin(), order.end(),
                   [&](std::size_t a, std::size_t b) { return site.tasks[a].priority > site.tasks[b].priority; });
  std::map<int, std::size_t, std::greater<>> none;
  for (const SiteNumbers::Task& task : site.tasks) none[task.priority] = 0;
  std::vector<std::size_t> best(none.size()), in(none.size());
  const auto level = [&](std::size_t j) {
    return static_cast<std::size_t>(std::distance(none.begin(), none.find(site.tasks[j].priority)));
  };
  Choice choice(site.tasks.size());
  const std::function<void(std::size_t)> descend = [&](std::size_t at) {
    if (in > best) best = in;
    // Who comes later cannot help what is late already.
    std::vector<std::size_t> possible = in;
    for (std::size_t n = at; n < order.size(); ++n) ++possible[level(order[n])];
    if (at == order.size() || possible <= best) return;
    const std::size_t j = order[at];
    ++in[level(j)];
    for (std::size_t k = 0; k <= site.models[site.tasks[j].model].block_ms.size(); ++k) {
      choice[j] = {{k, 0}};
      if (site.alone_ms(site.tasks[j], k) <= site.tasks[j].deadline_ms && all_in_time(site, choice, seconds)) descend(at + 1);
    }
    choice[j].clear();
    --in[level(j)];
    descend(at + 1);
  };
  descend(0);
  return best;
}

}  // namespace tideline::fleet
