// Goal: the orders are the published ones, hold what they are said to hold, and idle as the formula says. Method: the figures'
// orders by hand; walking each order; timing it with whole numbers.
#include <algorithm>
#include <array>
#include <numeric>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include <gtest/gtest.h>

#include "train/pipeline/schedule.h"

namespace tideline::train {
namespace {

using Steps = std::vector<StageStep>;

// How long the steps of one micro-batch take at a stage, in any one unit of time.
struct StepTimes {
  double forward = 0;
  double backward = 0;
};

struct PipelineTimes {
  double end = 0;            // of the last step of all, from the first one's start
  std::vector<double> busy;  // [stage]
  double idle_share = 0;     // of all stages together, until `end`; 0 of a pipeline that takes no time
};

// When the steps of a stage have ended: [micro-batch][forward, backward].
using Ends = std::vector<std::array<std::optional<double>, 2>>;

std::size_t index(StepKind kind) { return kind == StepKind::kForward ? 0 : 1; }

// When everything that the step needs has ended; nullopt: not yet known.
std::optional<double> ready_at(const std::vector<Ends>& ends, std::size_t stage, const StageStep& step) {
  if (step.kind == StepKind::kForward) return stage == 0 ? 0.0 : ends[stage - 1][step.micro_batch][0];
  const std::optional<double> own = ends[stage][step.micro_batch][0];
  if (stage + 1 == ends.size() || !own) return own;
  const std::optional<double> behind = ends[stage + 1][step.micro_batch][1];
  return behind ? std::optional(std::max(*own, *behind)) : std::nullopt;
}

// Each stage does its steps in order, as soon as their inputs are there. Nothing: a step waits for ever.
std::optional<PipelineTimes> time_pipeline(const std::vector<std::vector<StageStep>>& stages,
                                           const std::vector<StepTimes>& times) {
  const std::size_t count = stages.size(), length = stages[0].size();
  std::vector<Ends> ends(count, Ends(length / 2));
  std::vector<std::size_t> done(count);
  std::vector<double> free_at(count);
  PipelineTimes result{0, std::vector<double>(count), 0};
  for (bool moved = true; moved;) {
    moved = false;
    for (std::size_t s = 0; s < count; ++s) {
      for (; done[s] < length; ++done[s], moved = true) {
        const StageStep& step = stages[s][done[s]];
        const std::optional<double> ready = ready_at(ends, s, step);
        if (!ready) break;
        const double takes = step.kind == StepKind::kForward ? times[s].forward : times[s].backward;
        free_at[s] = std::max(free_at[s], *ready) + takes;
        result.busy[s] += takes;
        ends[s][step.micro_batch][index(step.kind)] = free_at[s];
      }
    }
  }
  for (std::size_t s = 0; s < count; ++s)
    if (done[s] < length) return std::nullopt;
  result.end = *std::max_element(free_at.begin(), free_at.end());
  const double busy = std::accumulate(result.busy.begin(), result.busy.end(), 0.0);
  const double all = static_cast<double>(count) * result.end;
  if (all > 0) result.idle_share = (all - busy) / all;
  return result;
}

std::size_t micro_batches_held(const std::vector<StageStep>& steps) {
  std::size_t held = 0, most = 0;
  for (const StageStep& step : steps) {
    if (step.kind == StepKind::kForward)
      most = std::max(most, ++held);
    else if (held > 0)
      --held;
  }
  return most;
}

std::string written(const Steps& steps) {
  std::string text;
  for (const StageStep& step : steps)
    text +=
        (text.empty() ? "" : " ") + std::string(step.kind == StepKind::kForward ? "F" : "B") + std::to_string(step.micro_batch);
  return text;
}

std::vector<Steps> one_forward_one_backward(std::uint32_t stages, std::uint32_t micro_batches) {
  std::vector<Steps> all;
  for (std::uint32_t s = 0; s < stages; ++s) all.push_back(one_forward_one_backward_steps(stages, s, micro_batches));
  return all;
}

TEST(PipelineOrders, AreThePublishedOnes) {
  EXPECT_EQ(written(gpipe_steps(4)), "F0 F1 F2 F3 B3 B2 B1 B0");
  // Four machines, as PipeDream's figure of the start and the steady state has them.
  EXPECT_EQ(written(one_forward_one_backward_steps(4, 0, 6)), "F0 F1 F2 F3 B0 F4 B1 F5 B2 B3 B4 B5");
  EXPECT_EQ(written(one_forward_one_backward_steps(4, 1, 6)), "F0 F1 F2 B0 F3 B1 F4 B2 F5 B3 B4 B5");
  EXPECT_EQ(written(one_forward_one_backward_steps(4, 3, 3)), "F0 B0 F1 B1 F2 B2");
  EXPECT_EQ(written(one_forward_one_backward_steps(4, 0, 2)), "F0 F1 B0 B1");
  EXPECT_TRUE(gpipe_steps(0).empty());
  EXPECT_TRUE(one_forward_one_backward_steps(3, 1, 0).empty());
}

TEST(PipelineOrders, HoldAsManyMicroBatchesAsPublished) {
  for (const std::uint32_t stages : {1U, 2U, 4U, 7U})
    for (const std::uint32_t micro_batches : {1U, 3U, 16U}) {
      EXPECT_EQ(micro_batches_held(gpipe_steps(micro_batches)), micro_batches);
      for (std::uint32_t s = 0; s < stages; ++s)
        EXPECT_EQ(micro_batches_held(one_forward_one_backward_steps(stages, s, micro_batches)),
                  std::min(stages - s, micro_batches));
    }
}

TEST(PipelineOrders, AGradientLacksAsManyUpdatesAsThereAreStagesBehind) {
  for (const std::uint32_t stages : {1U, 2U, 5U})
    for (std::uint32_t s = 0; s < stages; ++s) {
      std::uint32_t updates = 0;
      for (const StageStep& step : one_forward_one_backward_steps(stages, s, 20)) {
        if (step.kind == StepKind::kForward) {
          EXPECT_EQ(stashed_version(stages, s, step.micro_batch), updates) << stages << " " << s;
          continue;
        }
        // At its own update the weights have seen every earlier micro-batch.
        EXPECT_EQ(updates - stashed_version(stages, s, step.micro_batch), std::min(stages - 1 - s, step.micro_batch));
        ++updates;
      }
      EXPECT_EQ(updates, 20U);
    }
}

// Every member does its steps in order, each once what it needs is there; after a backward all replicas meet for one update.
bool reaches_its_end(const ReplicatedStages& row, std::uint32_t micro_batches) {
  constexpr std::uint32_t kMeet = ~0U;
  struct Member {
    Steps steps;  // micro-batches of the stage; kMeet: an update
    std::size_t done = 0;
    std::size_t met = 0;
  };
  std::vector<Member> members(row.members());
  std::set<std::tuple<std::size_t, StepKind, std::uint32_t>> ended;  // of a stage
  for (std::size_t k = 0; k < members.size(); ++k) {
    const std::size_t stage = row.stage_of(k);
    const auto replicas = row.replicas[stage], replica = static_cast<std::uint32_t>(k - row.first_of(stage));
    const std::uint32_t own = (micro_batches + replicas - 1 - replica) / replicas;
    for (const StageStep& step : one_forward_one_backward_steps(row.ahead(stage), own)) {
      EXPECT_EQ(row.member_of(stage, step.micro_batch * replicas + replica), k);
      members[k].steps.push_back({step.kind, step.micro_batch * replicas + replica});
      if (step.kind == StepKind::kBackward) members[k].steps.push_back({step.kind, kMeet});
    }
    if (own * replicas < micro_batches) members[k].steps.push_back({StepKind::kBackward, kMeet});
  }
  const auto may_go_on = [&](std::size_t k) {
    const std::size_t stage = row.stage_of(k);
    const StageStep& next = members[k].steps[members[k].done];
    if (next.micro_batch == kMeet) {
      const std::size_t first = row.first_of(stage);
      return std::all_of(members.begin() + static_cast<std::ptrdiff_t>(first),
                         members.begin() + static_cast<std::ptrdiff_t>(first + row.replicas[stage]), [&](const Member& other) {
                           return other.met > members[k].met || (other.met == members[k].met && other.done < other.steps.size() &&
                                                                 other.steps[other.done].micro_batch == kMeet);
                         });
    }
    if (next.kind == StepKind::kForward) return stage == 0 || ended.contains({stage - 1, next.kind, next.micro_batch});
    return stage + 1 == row.stages() || ended.contains({stage + 1, next.kind, next.micro_batch});
  };
  for (bool moved = true; moved;) {
    moved = false;
    for (std::size_t k = 0; k < members.size(); ++k)
      while (members[k].done < members[k].steps.size() && may_go_on(k)) {
        const StageStep& step = members[k].steps[members[k].done++];
        if (step.micro_batch == kMeet)
          ++members[k].met;
        else
          ended.emplace(row.stage_of(k), step.kind, step.micro_batch);
        moved = true;
      }
  }
  return std::all_of(members.begin(), members.end(), [](const Member& member) { return member.done == member.steps.size(); });
}

TEST(ReplicatedStages, NobodyWaitsForEver) {
  for (std::uint32_t code = 0; code < 256; ++code) {
    ReplicatedStages row;
    for (std::uint32_t stage = 0; stage <= code / 64; ++stage) row.replicas.push_back(1 + (code >> (2 * stage)) % 4);
    for (const std::uint32_t micro_batches : {1U, 3U, 8U, 13U})
      EXPECT_TRUE(reaches_its_end(row, micro_batches)) << testing::PrintToString(row.replicas) << " " << micro_batches;
  }
  // Without replicas, the order of the figures.
  const ReplicatedStages plain{{1, 1, 1}};
  for (std::uint32_t stage = 0; stage < 3; ++stage) EXPECT_EQ(plain.ahead(stage), 3 - stage);
}

TEST(PipelineTimes, EqualStagesIdleAsTheFormulaSays) {
  for (const std::uint32_t k : {1U, 2U, 3U, 8U})
    for (const std::uint32_t m : {1U, 2U, 5U, 32U})
      for (const StepTimes takes : {StepTimes{1, 1}, StepTimes{1, 2}, StepTimes{3, 1}}) {
        const std::vector<StepTimes> times(k, takes);
        for (const auto& stages : {std::vector<Steps>(k, gpipe_steps(m)), one_forward_one_backward(k, m)}) {
          const auto timed = time_pipeline(stages, times);
          ASSERT_TRUE(timed);
          // Also that one-forward-one-backward never idles once full: its last stage ends (K - 1) B before this.
          EXPECT_EQ(timed->end, (m + k - 1) * (takes.forward + takes.backward)) << k << " " << m << " " << takes.forward;
          EXPECT_EQ(timed->busy, std::vector<double>(k, m * (takes.forward + takes.backward)));
          EXPECT_EQ(timed->idle_share, (k - 1.0) / (m + k - 1.0));
        }
      }
}

TEST(PipelineTimes, ThePaceIsThatOfTheSlowestStage) {
  const std::vector<StepTimes> times{{1, 1}, {2, 4}, {1, 2}};
  const auto timed = time_pipeline(one_forward_one_backward(3, 100), times);
  const auto longer = time_pipeline(one_forward_one_backward(3, 110), times);
  ASSERT_TRUE(timed && longer);
  EXPECT_EQ(longer->end - timed->end, 10 * 6);
}

}  // namespace
}  // namespace tideline::train
