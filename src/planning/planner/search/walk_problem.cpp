#include "planning/planner/search/walk_problem.h"

#include <algorithm>
#include <cmath>

#include "core/base/check.h"
#include "planning/cost/cost.h"

namespace tideline {
namespace {

WalkProblem::Hop hop_of(const Table& table, const Watts& watts, std::uint32_t link_index, bool back, std::uint32_t codec) {
  const TableLink& link = table.links[link_index];
  const std::uint32_t from = back ? link.to : link.from;
  const std::uint32_t to = back ? link.from : link.to;
  WalkProblem::Hop hop{.from = from, .to = to, .link = link_index, .codec = codec, .way = 2 * link_index + (back ? 1 : 0)};
  double ratio = 1;
  if (codec != kRawCodec) {
    const TableCodec& how = table.codecs[codec - 1];
    ratio = how.ratio;
    hop.encode_ms_per_mb = how.encode_ms_per_mb[from];
    hop.decode_ms_per_mb = how.decode_ms_per_mb[to];
    hop.fixed[kLoss] = loss_units(how.accuracy_loss);
  }
  const MoveCost move = move_cost(back ? link.back_bytes_per_s : link.bytes_per_s, Millis{link.rtt_ms}, Millis{0});
  hop.fixed[kTime] = move.ms;
  hop.per_mb[kTime] = hop.encode_ms_per_mb + hop.decode_ms_per_mb;
  hop.per_byte[kTime] = ratio * move.ms_per_byte;
  hop.per_mb[kEnergy] = watts.computing(from) * hop.encode_ms_per_mb + watts.computing(to) * hop.decode_ms_per_mb;
  watts.charge(from, to, hop);
  hop.per_byte[kUpload] = link.metered ? ratio : 0;
  return hop;
}

void add_hops(const Table& table, const Watts& watts, bool may_lose, WalkProblem& problem) {
  for (std::uint32_t link = 0; link < table.links.size(); ++link)
    for (std::uint32_t codec = 0; codec <= table.codecs.size(); ++codec) {
      if (codec != kRawCodec && !may_lose && table.codecs[codec - 1].accuracy_loss > 0) continue;
      for (const bool back : {false, true}) problem.hops.push_back(hop_of(table, watts, link, back, codec));
    }
  // Towards the source the deepest first, then away from it: on a chain one pass settles everything.
  const std::vector<std::uint32_t> depth = depths(table);
  std::stable_sort(problem.hops.begin(), problem.hops.end(), [&](const WalkProblem::Hop& left, const WalkProblem::Hop& right) {
    const bool left_home = depth[left.to] < depth[left.from];
    const bool right_home = depth[right.to] < depth[right.from];
    if (left_home != right_home) return left_home;
    return left_home ? depth[left.from] > depth[right.from] : depth[left.from] < depth[right.from];
  });
  problem.hops_from.resize(problem.stations.size());
  for (std::uint32_t hop = 0; hop < problem.hops.size(); ++hop) problem.hops_from[problem.hops[hop].from].push_back(hop);
}

void add_leaves(const Table& table, bool may_lose, WalkProblem& problem) {
  problem.accuracy = table.accuracy;
  for (const TableExit& exit : table.exits)
    if (may_lose || exit.accuracy >= table.accuracy) problem.accuracy = std::max(problem.accuracy, exit.accuracy);
  problem.leaves.push_back({.after = problem.blocks, .bytes = table.result_bytes});
  problem.leaves[0].loss = loss_units(problem.accuracy - table.accuracy);
  for (std::uint32_t i = 0; i < table.exits.size(); ++i) {
    const TableExit& exit = table.exits[i];
    if (!may_lose && exit.accuracy < table.accuracy) continue;
    problem.leaves.push_back({.after = steps_of(table, i).size(),
                              .bytes = exit.result_bytes,
                              .loss = loss_units(problem.accuracy - exit.accuracy),
                              .head_ms = exit.has_head() ? exit.runtime_ms : std::vector<double>(),
                              .exit = i});
    WalkProblem::Leave& leave = problem.leaves.back();
    for (std::uint32_t device = 0; leave.after < problem.keep && device < leave.head_ms.size(); ++device)
      if (device != table.source) leave.head_ms[device] = kEndless;
  }
}

}  // namespace

Watts::Watts(std::vector<std::optional<Power>> nodes) : nodes_(std::move(nodes)) {
  for (const auto& power : nodes_) idle_ += power ? power->idle_w : 0;
}

double Watts::of(std::size_t node, double Power::*what) const {
  return nodes_[node] ? (*nodes_[node]).*what - nodes_[node]->idle_w : 0;
}

void Watts::charge(std::size_t from, std::size_t to, WalkProblem::Hop& hop) const {
  hop.fixed[kEnergy] = idle_ * hop.fixed[kTime];
  hop.per_byte[kEnergy] = (sending(from) + receiving(to) + idle_) * hop.per_byte[kTime];
}

double loss_units(double loss) { return std::round(loss / kLossUnit); }

std::optional<std::size_t> amount_of(Objective objective) {
  switch (objective) {
    case Objective::kLatency: return kTime;
    case Objective::kEnergy: return kEnergy;
    case Objective::kUpload: return kUpload;
    case Objective::kAccuracy: return kLoss;
    case Objective::kPeriod: return std::nullopt;
  }
  return std::nullopt;
}

WalkProblem make_walk_problem(const Table& table, const Question& question) {
  TIDELINE_CHECK(table.version == 2 && table.is_chain);
  const std::size_t m = table.devices.size();
  WalkProblem problem{.blocks = table.op_count(), .devices = m, .ways = 2 * table.links.size(), .start = table.source};
  problem.source = table.source;
  problem.keep = question.keep_on_source.value_or(table.keep_on_source);
  const Watts watts(table.power);
  for (std::uint32_t device = 0; device < m; ++device) {
    problem.stations.push_back({.device = device, .runs = device, .is_home = device == table.source});
    problem.millijoules_per_ms.push_back(watts.computing(device));
  }
  add_hops(table, watts, question.may_lose_accuracy(), problem);
  add_leaves(table, question.may_lose_accuracy(), problem);
  problem.cut_bytes.push_back(table.input_bytes);
  problem.time.reserve(problem.blocks * m);
  for (const std::uint32_t op : table.order) {
    problem.cut_bytes.push_back(table.output_bytes[op]);
    const auto from = table.runtime_ms.begin() + static_cast<std::ptrdiff_t>(op * m);
    problem.time.insert(problem.time.end(), from, from + static_cast<std::ptrdiff_t>(m));
  }
  if (!question.limits.memory) return problem;
  problem.memory = table.device_memory_bytes;
  for (const std::uint32_t op : table.order) problem.holds.insert(problem.holds.end(), m, table.memory_bytes[op]);
  return problem;
}

TableWalk table_walk(const WalkProblem& problem, const Steps& steps) {
  TableWalk walk{.route = {problem.stations[problem.start].device}};
  for (const std::uint32_t step : steps) {
    if (step == kComputes) {
      walk.devices.push_back(walk.route.back());
      walk.at.push_back(static_cast<std::uint32_t>(walk.route.size() - 1));
    } else if ((step & kLeaves) != 0) {
      walk.exit = problem.leaves[step & ~kLeaves].exit;
      if (walk.exit) walk.head_at = static_cast<std::uint32_t>(walk.route.size() - 1);
    } else {
      const WalkProblem::Hop& hop = problem.hops[step];
      walk.route.push_back(problem.stations[hop.to].device);
      walk.links.push_back(hop.link);
      walk.codecs.push_back(hop.codec);
    }
  }
  return walk;
}

WalkAmounts measure(const WalkProblem& problem, const Steps& steps) {
  WalkAmounts amounts{.memory = std::vector<double>(problem.devices)};
  std::vector<double> busy(problem.devices);
  std::vector<double> ways(problem.ways);
  const auto run = [&](std::size_t device, const WalkProblem::Ms& ms) {
    amounts.sums[kTime] += ms.mean;
    amounts.sums[kEnergy] += ms.mean * problem.millijoules_per_ms[device];
    amounts.sums[kLongest] += ms.longest;
    busy[device] += ms.longest;
  };
  std::uint32_t at = problem.start;
  std::size_t done = 0;
  double bytes = problem.cut_bytes[0];
  double most_needed = 0;  // by the segment under way
  bool has_left = false;
  std::vector<bool> seen(problem.devices);
  seen[problem.stations[at].device] = true;
  for (const std::uint32_t step : steps) {
    const std::size_t device = problem.stations[at].device;
    if (step == kComputes) {
      const bool goes_on = problem.is_running(at) && done > 0;
      run(device, problem.running(at, done));
      if (!problem.holds.empty()) {
        const double needs = problem.needs.empty() ? 0 : problem.needs[done * problem.devices + device];
        if (!goes_on) most_needed = 0;
        amounts.memory[device] += problem.holds[done * problem.devices + device] + std::max(0.0, needs - most_needed);
        most_needed = std::max(most_needed, needs);
      }
      at = problem.stations[at].runs;
      bytes = problem.cut_bytes[++done];
    } else if ((step & kLeaves) != 0) {
      const WalkProblem::Leave& leave = problem.leaves[step & ~kLeaves];
      WalkProblem::Ms ms = problem.ending(done, device);
      if (!leave.head_ms.empty()) ms = {ms.mean + leave.head_ms[device], ms.longest + leave.head_ms[device]};
      run(device, ms);
      amounts.sums[kLoss] += leave.loss;
      bytes = leave.bytes;
      has_left = true;
    } else {
      const WalkProblem::Hop& hop = problem.hops[step];
      if (!has_left) {
        bytes = problem.bytes_of(hop, done);
        run(device, problem.encoding(hop, done));
        problem.add_losses(hop, done, amounts.sums);
      }
      for (std::size_t i = 0; i < kAmounts; ++i) amounts.sums[i] += problem.amount(hop, i, done, bytes);
      busy[device] += bytes / 1e6 * hop.encode_ms_per_mb;
      busy[problem.stations[hop.to].device] += bytes / 1e6 * hop.decode_ms_per_mb;
      ways[hop.way] += bytes * hop.per_byte[kTime];
      if (problem.is_running(at) && !has_left) run(device, problem.ending(done, device));
      at = hop.to;
      if (has_left || problem.is_keeping(done)) continue;
      amounts.returns = amounts.returns || seen[problem.stations[at].device];
      seen[problem.stations[at].device] = true;
    }
  }
  for (std::size_t device = 0; device < busy.size(); ++device)
    amounts.period = std::max(amounts.period, problem.load_of(device, busy[device]));
  for (const double load : ways) amounts.period = std::max(amounts.period, load);
  return amounts;
}

ToGo::ToGo(const WalkProblem& problem, const Amounts& weights)
    : problem_(problem),
      weights_(weights),
      stations_(problem.stations.size()),
      value_((problem.blocks + 1) * stations_, kEndless),
      choice_(value_.size(), kComputes),
      home_(problem.leaves.size() * stations_, kEndless),
      home_choice_(home_.size(), kLeaves) {
  costs_.reserve(problem.hops.size());
  for (const WalkProblem::Hop& hop : problem.hops) {
    costs_.push_back({weigh(hop.fixed), weigh(hop.per_mb), weigh(hop.per_byte)});
    if (problem.mean.underway.empty()) continue;
    const double price = weights[kLongest];
    longest_.push_back({price * hop.fixed[kLongest], price * hop.per_mb[kLongest], price * hop.per_byte[kLongest]});
    homes_.push_back({weigh(hop.home_fixed), 0, weigh(hop.home_per_byte)});
  }
  for (std::size_t leave = 0; leave < problem.leaves.size(); ++leave) go_home(leave);
  for (std::size_t cut = problem.blocks + 1; cut-- > 0;) settle(cut);
}

double ToGo::weigh(const Amounts& amounts) const {
  double sum = 0;
  for (std::size_t i = 0; i < kLongest; ++i)
    if (weights_[i] != 0) sum += weights_[i] * amounts[i];
  return sum;
}

double ToGo::at_ends(const WalkProblem::Hop& hop, std::size_t cut) const {
  const std::size_t device = problem_.stations[hop.from].device;
  WalkProblem::Ms ms;
  if (problem_.is_running(hop.from)) ms = problem_.ending(cut, device);
  double lost = 0;
  if (hop.encodes) {
    const WalkProblem::Ms encoding = problem_.encoding(hop, cut);
    if (encoding.longest == kEndless) return kEndless;
    ms = {ms.mean + encoding.mean, ms.longest + encoding.longest};
    Amounts losses{};
    problem_.add_losses(hop, cut, losses);
    lost = weigh(losses);
  }
  return price(ms, device) + lost;
}

void ToGo::relax(double bytes, std::size_t cut, bool raw_only, double* values, std::uint32_t* choices) const {
  bool better = true;
  for (bool forth = false; better; forth = !forth) {
    better = false;
    for (std::size_t n = 0; n < costs_.size(); ++n) {
      const std::size_t i = forth ? n : costs_.size() - 1 - n;
      const WalkProblem::Hop& hop = problem_.hops[i];
      if (raw_only && hop.codec != kRawCodec) continue;
      if (values[hop.to] == kEndless) continue;
      double value = values[hop.to] + cost(i, cut, raw_only ? bytes : problem_.bytes_of(hop, cut));
      if (!problem_.ends.empty() && !raw_only) value += at_ends(hop, cut);
      if (value < values[hop.from]) {
        values[hop.from] = value;
        choices[hop.from] = static_cast<std::uint32_t>(i);
        better = true;
      }
    }
  }
}

void ToGo::go_home(std::size_t leave) {
  double* const values = &home_[leave * stations_];
  for (std::size_t station = 0; station < stations_; ++station)
    if (problem_.stations[station].is_home) values[station] = 0;
  relax(problem_.leaves[leave].bytes, problem_.leaves[leave].after, true, values, &home_choice_[leave * stations_]);
}

void ToGo::settle(std::size_t cut) {
  double* const values = &value_[cut * stations_];
  std::uint32_t* const choices = &choice_[cut * stations_];
  if (cut < problem_.blocks) compute(cut);
  for (std::size_t i = 0; i < problem_.leaves.size(); ++i) {
    const WalkProblem::Leave& leave = problem_.leaves[i];
    if (leave.after != cut || !leave.has_head()) continue;
    for (std::size_t station = 0; station < stations_; ++station) {
      const std::size_t device = problem_.stations[station].device;
      const double out = leave.head_ms[device] * per_ms(device) + leave.loss * weights_[kLoss] + home_[i * stations_ + station];
      if (!(out < values[station])) continue;  // kEndless times nothing is no number
      values[station] = out;
      choices[station] = kLeaves | static_cast<std::uint32_t>(i);
    }
  }
  relax(problem_.cut_bytes[cut], cut, false, values, choices);
}

// The next block, and behind the last one the way home.
void ToGo::compute(std::size_t block) {
  double* const values = &value_[block * stations_];
  std::uint32_t* const choices = &choice_[block * stations_];
  const bool may_leave = problem_.may_leave(block + 1, false);
  for (std::size_t station = 0; station < stations_; ++station) {
    const std::size_t device = problem_.stations[station].device;
    if (!problem_.may_run(block, device) || problem_.decode(station, block) == kEndless) continue;
    const std::size_t runs = problem_.stations[station].runs;
    double then = value_[(block + 1) * stations_ + runs];
    for (std::size_t i = 0; may_leave && i < problem_.leaves.size(); ++i) {
      const WalkProblem::Leave& leave = problem_.leaves[i];
      if (leave.after != block + 1 || leave.has_head()) continue;
      const double out =
          price(problem_.ending(block + 1, device), device) + leave.loss * weights_[kLoss] + home_[i * stations_ + runs];
      if (out > then || (out == then && leave.exit)) continue;  // of ways that are as good the whole model
      then = out;
      choices[station] = kLeaves | static_cast<std::uint32_t>(i);
    }
    values[station] = price(problem_.running(station, block), device) + then;
  }
}

double ToGo::best() const { return at(0, problem_.start); }

Steps ToGo::walk() const {
  Steps steps;
  if (best() == kEndless) return steps;
  std::uint32_t at = problem_.start;
  for (std::size_t done = 0;;) {
    const std::uint32_t choice = choice_[done * stations_ + at];
    if (choice == kComputes) {
      steps.push_back(kComputes);
      at = problem_.stations[at].runs;
      ++done;
    } else if ((choice & kLeaves) == 0) {
      steps.push_back(choice);
      at = problem_.hops[choice].to;
    } else {
      const std::uint32_t leave = choice & ~kLeaves;
      if (!problem_.leaves[leave].has_head()) {
        steps.push_back(kComputes);
        at = problem_.stations[at].runs;
      }
      steps.push_back(choice);
      const std::uint32_t* const way = &home_choice_[leave * stations_];
      for (; !problem_.stations[at].is_home; at = problem_.hops[way[at]].to) steps.push_back(way[at]);
      return steps;
    }
  }
}

}  // namespace tideline
