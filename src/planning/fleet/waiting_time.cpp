#include "planning/fleet/waiting_time.h"

#include <algorithm>
#include <cmath>
#include <limits>

namespace tideline::fleet {
namespace {

constexpr double kUnbounded = std::numeric_limits<double>::infinity();
// Probabilities below this are not followed; they count as late.
constexpr double kNegligible = 1e-5;
// A busy period is taken to exceed its bound with probability exp(-this).
constexpr double kBusyPeriodExponent = 8;
// The heaviest periodic sources are counted one by one, the others as equal sources with a common mixture of service times.
constexpr std::size_t kExactSources = 6;
constexpr double kExactFromPart = 0.1;  // of the mean residual work
constexpr int kMaxBacklogRequests = 2000;
// More overtaking requests than this are taken as fewer and longer ones, with the same mean and variance.
constexpr double kMaxOvertakers = 6;

// Probabilities of 0, 1, 2, .. bins. What lies beyond the last bin is left out.
using Pmf = std::array<double, kWaitBins>;

// A distribution that is zero from `size` on.
struct Kernel {
  Pmf pmf = {};
  std::size_t size = 0;

  // Adds min(U(0, service), cap), in bins. It is rounded to the neighbouring bins so that its mean is kept.
  void add_residual(double weight, double service, double cap) {
    const double end = std::min(service, cap);
    const auto mean_below = [&](double x) {
      x = std::min(x, end);
      return x - x * x / (2 * service);
    };
    double tail = 1;
    std::size_t g = 0;
    for (; g < kWaitBins && tail > 0; ++g) {
      const double next = mean_below(static_cast<double>(g + 1)) - mean_below(static_cast<double>(g));
      pmf[g] += weight * (tail - next);
      tail = next;
    }
    size = std::max(size, g);
  }
};

void add_convolution(Pmf& sum, double weight, const Kernel& kernel, const Pmf& other) {
  // Most of the planning time is spent here. A block of sums stays in vector registers.
  constexpr std::size_t kBlock = 8;
  std::array<double, kBlock + kWaitBins> padded;
  std::fill_n(padded.begin(), kBlock, 0.0);
  std::copy(other.begin(), other.end(), padded.begin() + kBlock);
  for (std::size_t block = 0; block < kWaitBins; block += kBlock) {
    std::array<double, kBlock> result{};
    for (std::size_t shift = 0; shift < std::min(kernel.size, block + kBlock); ++shift) {
#pragma GCC unroll 8
      for (std::size_t g = 0; g < kBlock; ++g) result[g] += kernel.pmf[shift] * padded[kBlock + block - shift + g];
    }
    for (std::size_t g = 0; g < kBlock; ++g) sum[block + g] += weight * result[g];
  }
}

Pmf differences(const WaitCdf& cdf) {
  Pmf pmf = cdf;
  for (std::size_t g = 1; g < kWaitBins; ++g) pmf[g] = cdf[g] - cdf[g - 1];
  return pmf;
}

WaitCdf accumulated(Pmf pmf) {
  for (std::size_t g = 1; g < kWaitBins; ++g) pmf[g] += pmf[g - 1];
  return pmf;
}

// Of the number of arrivals of a periodic source in a window of so many periods; the envelope from half a period on.
double arrival_variance(double periods) {
  const double part = std::min(periods, 0.5);
  return part * (1 - part);
}

// Erlang's C formula.
double all_busy_probability(double workers, double load) {
  double blocked = 1;
  for (double n = 1; n <= workers; ++n) blocked = workers * load * blocked / (n + workers * load * blocked);
  return blocked / (1 - load * (1 - blocked));
}

// A periodic source has at most one request more in any window than its rate gives.
double demand_bound_s(const Queue& queue, const Flow& own) {
  const double scale = queue.scale / queue.workers;
  double burst_s = 0, overtaking_load = 0, overtaking_s = 0, concurrent = 0;
  for (const auto& [flow, sources] : queue.flows) {
    const double others = sources - (flow == own ? 1 : 0);
    const double load = others * scale * flow.service_s * flow.rate_hz;
    burst_s += others * scale * flow.service_s;
    if (queue.workers > 1) concurrent += sources * std::ceil(queue.scale * flow.service_s * flow.rate_hz);
    if (!queue.is_link && flow.deadline_s >= own.deadline_s) continue;
    overtaking_load += load;
    overtaking_s += load * (own.deadline_s - flow.deadline_s);
  }
  if (queue.workers > 1 && concurrent <= queue.workers) return 0;
  if (!queue.is_link) return std::min(burst_s / (1 - overtaking_load), burst_s + overtaking_s);
  const double own_s = scale * own.service_s;
  const double bound_s = (burst_s + overtaking_load * own_s) / (1 - overtaking_load);
  // No connection sends more during a transfer than the transfer itself, unless the source's requests queue behind each other.
  double shared_s = 0;
  for (const auto& [flow, sources] : queue.flows)
    shared_s +=
        (sources - (flow == own ? 1 : 0)) * std::min(own_s, scale * flow.service_s * (1 + flow.rate_hz * (own_s + bound_s)));
  return (own_s + shared_s) * own.rate_hz <= 1 ? std::min(bound_s, shared_s) : bound_s;
}

// The wait of one request: the backlog that it finds, and the requests that overtake it. Times are in bins.
class WaitModel {
 public:
  WaitModel(const Queue& queue, const Flow& own, double slack_s) : queue_(queue), slack_(slack_s / bin_width_s(slack_s)) {
    const double bin_s = bin_width_s(slack_s), scale = queue.scale / queue.workers / bin_s;
    if (queue.is_link) cap_ = scale * own.service_s;
    double longest_period = 0;
    for (const auto& [flow, sources] : queue.flows) {
      const bool is_own = flow == own;
      classes_.push_back({.service = scale * flow.service_s,
                          .rate = flow.rate_hz * bin_s,
                          .lead = (own.deadline_s - flow.deadline_s) / bin_s,
                          .sources = static_cast<double>(sources),
                          .others = static_cast<double>(sources - (is_own ? 1 : 0))});
      longest_period = std::max(longest_period, 1 / classes_.back().rate);
    }
    // A request with a later deadline is ahead only if it came earlier by the difference, and the busy period is that old.
    const double age = std::min(slack_ * queue.load / (1 - queue.load), queue.periodic ? longest_period / 2 : kUnbounded);
    for (Class& each : classes_)
      if (each.lead < 0) each.ahead = std::exp(each.lead / age);
    if (queue.periodic) window_ = critical_window();
  }

  WaitCdf cdf() {
    find_backlog();
    return with_overtaking();
  }

 private:
  struct Class {
    double service = 0;
    double rate = 0;
    double lead = 0;  // by which its deadline is shorter than the request's
    double sources = 0;
    double others = 0;  // without the request's own source
    double ahead = 1;   // the part of its backlog that is served first
    double weight = 0;  // of one source in the backlog
  };
  struct Source {
    double weight = 0;
    Kernel residual = {};
  };
  // Cumulants of the work that overtakes.
  struct Moments {
    double mean = 0, second = 0, third = 0;
  };

  // A periodic source does not meet itself at random.
  double competitors(const Class& each) const { return queue_.periodic ? each.others : each.sources; }

  // The window before an arrival in which a backlog as long as the slack most likely builds up: it maximises
  // variance(u) / (slack + idle * u)^2. The derivative's numerator is piecewise linear and convex, so Newton's method ends
  // exactly.
  double critical_window() const {
    double idle = 1, window = 0;
    for (const Class& each : classes_) idle -= each.sources * each.ahead * each.service * each.rate;
    for (std::size_t round = 0; round <= classes_.size(); ++round) {
      double linear = 0, quadratic = 0, constant = 0;
      for (const Class& each : classes_) {
        const double square = each.others * each.ahead * each.service * each.service;
        if (window * each.rate >= 0.5) {
          constant += square / 4;
        } else {
          linear += square * each.rate;
          quadratic += square * each.rate * each.rate;
        }
      }
      if (linear <= 0) break;
      const double next = (linear * slack_ - 2 * idle * constant) / (2 * quadratic * slack_ + idle * linear);
      if (next <= window) break;
      window = next;
    }
    return window;
  }

  void find_backlog() {
    // A source that repeats within the window adds one request to the backlog at most; the rest of its load slows the server.
    double steady_load = 0, ahead_load = 0, blocking_load = 0;
    Kernel blocking;
    for (Class& each : classes_) {
      const double load = each.service * each.rate;
      each.weight = each.ahead * load / std::max(1.0, 2 * window_ * each.rate);
      steady_load += each.sources * (each.ahead * load - each.weight);
      ahead_load += competitors(each) * each.weight;
      const double blocks = competitors(each) * (load - each.weight);
      blocking_load += blocks;
      if (blocks > 0) blocking.add_residual(blocks, each.service, cap_);
    }
    for (Class& each : classes_) each.weight /= 1 - steady_load;
    const Pmf queued = queued_work();
    Pmf pmf{};
    if (queue_.workers > 1) {
      idle_ = 1 - probability_of_waiting();
      pmf[0] = idle_;
      add_convolution(pmf, 1 - idle_, first_free_worker(), queued);
    } else {
      // A request that is not ahead may still be running.
      const double blocked = blocking_load / (1 - ahead_load);
      idle_ = (1 - blocked) * (1 - ahead_load / (1 - steady_load));
      for (std::size_t g = 0; g < kWaitBins; ++g) pmf[g] = (1 - blocked) * queued[g];
      add_convolution(pmf, 1 / (1 - ahead_load), blocking, queued);
    }
    backlog_ = accumulated(pmf);
  }

  // Takes the heaviest sources out of `left`, which has the sources of each class.
  std::vector<Source> take_heaviest(std::vector<double>& left) const {
    std::vector<Source> taken;
    if (!queue_.periodic) return taken;
    double least = 0;
    for (std::size_t n = 0; n < classes_.size(); ++n)
      least += kExactFromPart * left[n] * classes_[n].weight * std::min(classes_[n].service, cap_);
    // Equal sources are exact in the pool.
    while (taken.size() < kExactSources && std::count_if(left.begin(), left.end(), [](double count) { return count > 0; }) > 1) {
      std::size_t best = 0;
      double most = least;
      for (std::size_t n = 0; n < classes_.size(); ++n)
        if (const double work = classes_[n].weight * std::min(classes_[n].service, cap_); left[n] > 0 && work > most) {
          most = work;
          best = n;
        }
      if (most == least) break;
      left[best] -= 1;
      taken.push_back({.weight = classes_[best].weight});
      taken.back().residual.add_residual(1, classes_[best].service, cap_);
    }
    return taken;
  }

  // The Pollaczek-Khinchine formula for finite sources: the backlog is a sum of residual service times, and has k of them or more
  // with probability k! e_k(loads), where e_k is the elementary symmetric polynomial. For Poisson arrivals that is load^k.
  Pmf queued_work() const {
    std::vector<double> left;
    for (const Class& each : classes_) left.push_back(competitors(each));
    const std::vector<Source> exact = take_heaviest(left);
    Source pool;
    double squares = 0;
    for (std::size_t n = 0; n < classes_.size(); ++n) {
      const double weight = left[n] * classes_[n].weight;
      if (weight <= 0) continue;
      pool.weight += weight;
      squares += weight * classes_[n].weight;
      pool.residual.add_residual(weight, classes_[n].service, cap_);
    }
    const double depletion = queue_.periodic && pool.weight * pool.weight > 0 ? squares / (pool.weight * pool.weight) : 0;

    // Term k with the pool and the first n exact sources: its distribution, and its mass with what lies beyond the bins.
    std::array<Pmf, kExactSources + 1> term;
    std::array<double, kExactSources + 1> mass{};
    std::fill_n(term.begin(), exact.size() + 1, Pmf{1});
    mass.fill(1);
    Pmf sum{};
    for (int k = 1; k <= kMaxBacklogRequests; ++k) {
      const double available = std::max(0.0, 1 - (k - 1) * depletion);
      Pmf next{};
      double next_mass = available * pool.weight * mass[0];
      if (next_mass > 0) add_convolution(next, available, pool.residual, term[0]);
      for (std::size_t n = 0; n < exact.size(); ++n) {
        Pmf with = next;
        if (mass[n] > 0) add_convolution(with, k * exact[n].weight, exact[n].residual, term[n]);
        const double with_mass = next_mass + k * exact[n].weight * mass[n];
        term[n] = next;
        mass[n] = next_mass;
        next = with;
        next_mass = with_mass;
      }
      const double stops = 1 - next_mass / mass[exact.size()];
      double within = 0;
      for (std::size_t g = 0; g < kWaitBins; ++g) {
        sum[g] += stops * term[exact.size()][g];
        within += next[g];
      }
      if (within < kNegligible) break;
      term[exact.size()] = next;
      mass[exact.size()] = next_mass;
    }
    return sum;
  }

  // Few periodic sources occupy all workers less often than Erlang's formula says.
  double probability_of_waiting() const {
    double load = 0, requests = 0;
    for (const Class& each : classes_) {
      const double concurrent = std::ceil(queue_.workers * each.service * each.rate);
      const double others = competitors(each) + (each.sources - competitors(each)) * (1 - 1 / concurrent);
      load += others * each.service * each.rate;
      requests += others * concurrent;
    }
    double probability = all_busy_probability(queue_.workers, load);
    if (queue_.periodic && requests > 0)
      for (double busy = 1; busy < queue_.workers; ++busy) probability *= std::max(0.0, 1 - busy * (1 - load) / requests);
    return probability;
  }

  // The shortest of the workers' residual service times.
  Kernel first_free_worker() const {
    Kernel one;
    double load = 0;
    for (const Class& each : classes_) {
      load += each.sources * each.service * each.rate;
      one.add_residual(each.sources * each.service * each.rate, queue_.workers * each.service, kUnbounded);
    }
    WaitCdf cdf = accumulated(one.pmf);
    for (double& each : cdf) each = 1 - std::pow(std::max(0.0, 1 - each / load), queue_.workers);
    return {.pmf = differences(cdf), .size = one.size};
  }

  // The probability of a backlog above 0 and at most `x`.
  double backlog_up_to(double x) const {
    if (x <= 0) return 0;
    if (x < 0.5) return 2 * x * (backlog_[0] - idle_);
    const auto g = std::min(static_cast<std::size_t>(x - 0.5), kWaitBins - 2);
    return backlog_[g] + (x - 0.5 - static_cast<double>(g)) * (backlog_[g + 1] - backlog_[g]) - idle_;
  }

  // By bin: the work that arrives during a wait of that length and is served first.
  std::array<Moments, kWaitBins> overtaking_work() const {
    std::array<Moments, kWaitBins> all{};
    for (const Class& each : classes_) {
      if (each.others == 0 || (!queue_.is_link && each.lead <= 0)) continue;
      // On a link a later request takes as much as it needs, or as is left of the transfer: min(service, U(0, cap)).
      const double size = std::min(each.service, cap_), cut = size / cap_;
      const double work = each.others * size;
      const Moments one{work * (1 - cut / 2), work * size * (1 - 2 * cut / 3), work * size * size * (1 - 3 * cut / 4)};
      const double shortest = queue_.is_link ? cap_ + 0.5 : 0.5, longest = queue_.is_link ? kUnbounded : each.lead;
      // A periodic source that is in the backlog does not come again soon.
      const double before = each.rate * window_ / 2, variance_before = arrival_variance(before);
      for (std::size_t g = 0; g < kWaitBins; ++g) {
        const double arrivals = each.rate * std::min(shortest + static_cast<int>(g), longest);
        const double variance = queue_.periodic ? arrival_variance(before + arrivals) - variance_before : arrivals;
        all[g].mean += arrivals * one.mean;
        all[g].second += variance * one.second;
        all[g].third += variance * one.third;
      }
    }
    return all;
  }

  // The probability that the backlog and that work end within `wait`. The work is fitted by a constant and a Poisson number of
  // requests: of one length at an engine, and of uniformly distributed lengths on a link.
  double ends_within(double wait, const Moments& work) const {
    const double spread = queue_.is_link ? 4.0 / 3 : 1;  // mean square over squared mean
    double count = 0, length = 0;
    if (work.second > 0 && work.third > 0) {
      length = (queue_.is_link ? 2.0 / 3 : 1) * work.third / work.second;
      length = std::max({length, work.second / (spread * work.mean), std::sqrt(work.second / (spread * kMaxOvertakers))});
      count = work.second / (spread * length * length);
    }
    const double room = wait - (work.mean - count * length);
    double sum = queue_.is_link ? 0 : idle_, probability = std::exp(-count);
    for (int n = 0; n < count || probability > kNegligible / 10; ++n) {
      const double left = room - n * length;
      if (!queue_.is_link) {
        if (left <= 0) break;
        sum += probability * backlog_up_to(left);
      } else if (n == 0) {
        if (left < 0) break;
        sum += probability * (idle_ + backlog_up_to(left));
      } else {
        const double half = length * std::sqrt(n);
        if (left + half <= 0) break;
        sum += probability * (idle_ * std::min(1.0, (left + half) / (2 * half)) +
                              (backlog_up_to(left - 0.58 * half) + backlog_up_to(left + 0.58 * half)) / 2);
      }
      probability *= count / (n + 1);
    }
    return sum;
  }

  WaitCdf with_overtaking() const {
    const std::array<Moments, kWaitBins> work = overtaking_work();
    if (work.back().mean == 0) return backlog_;
    WaitCdf cdf{};
    double reached = 0;
    for (std::size_t g = 0; g < kWaitBins; ++g) {
      if (reached < backlog_.back() - kNegligible)
        reached = std::max(reached, ends_within(static_cast<double>(g) + 0.5, work[g]));
      cdf[g] = reached;
    }
    return cdf;
  }

  const Queue& queue_;
  const double slack_;
  double cap_ = kUnbounded;  // on a link: the request's own transfer, which is the most that another takes from it
  double window_ = 0;        // critical_window(); 0 for Poisson arrivals
  std::vector<Class> classes_;
  double idle_ = 1;  // the probability of no backlog
  WaitCdf backlog_{};
};

}  // namespace

void Queue::add(const Flow& flow, int sources) {
  auto at = std::lower_bound(flows.begin(), flows.end(), flow, [](const Entry& a, const Flow& b) { return a.flow < b; });
  if (at == flows.end() || at->flow != flow) at = flows.insert(at, {.flow = flow});
  at->sources += static_cast<std::uint32_t>(sources);
  if (at->sources == 0) flows.erase(at);
  set_scale(scale);
}

// Summed anew in the order of the flows, so that the load does not depend on how it came about.
void Queue::set_scale(double factor) {
  scale = factor;
  load = 0;
  for (const auto& [flow, sources] : flows) load += sources * flow.service_s * flow.rate_hz;
  load *= scale / workers;
  longest_s = flows.empty() ? 0 : scale * flows.back().flow.service_s;
}

double wait_bound_s(const Queue& queue, const Flow& own) {
  // Chernoff's bound on a busy period of M/D/1 with the longest service time, which no order of service can exceed.
  const double busy_s = queue.longest_s * (1 + kBusyPeriodExponent / (queue.load - 1 - std::log(queue.load)));
  return std::min(busy_s, any_phase_bound_s(queue, own));
}

double any_phase_bound_s(const Queue& queue, const Flow& own) { return queue.periodic ? demand_bound_s(queue, own) : kUnbounded; }

WaitCdf wait_cdf(const Queue& queue, const Flow& own, double slack_s) {
  const double bound = wait_bound_s(queue, own) / bin_width_s(slack_s);
  WaitCdf cdf{};
  if (bound > 0.5) cdf = WaitModel(queue, own, slack_s).cdf();
  for (std::size_t g = 0; g < kWaitBins; ++g)
    if (static_cast<double>(g) + 0.5 >= bound) cdf[g] = 1;
  return cdf;
}

WaitCdf sum_of_waits(const WaitCdf& first, const WaitCdf& second, const Dependence& dependence) {
  if (first[0] >= 1) return second;
  if (second[0] >= 1) return first;
  WaitCdf sum{};
  Kernel kernel{.pmf = differences(first), .size = kWaitBins};
  while (kernel.size > 1 && kernel.pmf[kernel.size - 1] == 0) --kernel.size;
  add_convolution(sum, 1 - dependence.coinciding - dependence.absorbed, kernel, second);
  for (std::size_t g = 0, a = 0; g < kWaitBins; ++g) {
    sum[g] += dependence.coinciding * std::min(first[a], second[g - a]) + dependence.absorbed * std::min(first[g], second[g]);
    if (first[a] < second[g - a]) ++a;
  }
  return sum;
}

}  // namespace tideline::fleet
