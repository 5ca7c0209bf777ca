#include "node/queue/triage.h"

#include <algorithm>
#include <random>
#include <vector>

#include <gtest/gtest.h>

namespace tideline::queue {
namespace {

using namespace std::chrono_literals;

constexpr SteadyTime kNow{1h};

// Frames of separate tasks of one fleet, which take 100 ms each and are due in so many milliseconds.
std::vector<Job> frames_due_in(const std::vector<int>& times) {
  std::vector<Job> jobs;
  for (const int time : times)
    jobs.push_back({.arrived = kNow,
                    .deadline = kNow + time * 1ms,
                    .timeout = kNow + time * 1ms + 5s,
                    .may_drop = true,
                    .run = {100ms},
                    .task = jobs.size(),
                    .tenant = 1,
                    .task_use = 1});
  return jobs;
}

Verdict verdict_on(const std::vector<Job>& jobs) { return triage(jobs, {.now = kNow}); }

TEST(TriageRule, PrioritiesCountOnlyWhenSomethingWouldBeLate) {
  std::vector<Job> jobs = frames_due_in({100, 200});
  jobs[1].priority = 5;
  jobs[1].task_use = 1.2;  // Without its priority, it would lose.
  EXPECT_EQ(verdict_on(jobs).next, 0);
  jobs[1].deadline -= 1ms;
  EXPECT_EQ(verdict_on(jobs).next, 1);
  EXPECT_EQ(triage(jobs, {.now = kNow, .workers = 2}).next, 0);
  jobs[1].standing = Standing::kBeyondShare;
  EXPECT_EQ(verdict_on(jobs).next, 0) << "reservations go first";
}

TEST(TriageRule, AHopelessFrameRunsOnlyIfNothingElseWaits) {
  std::vector<Job> jobs = frames_due_in({99, 500});
  jobs[1].standing = Standing::kSpare;
  EXPECT_EQ(verdict_on(jobs).next, 1);
  EXPECT_EQ(verdict_on(jobs).shed, JobSet(1));
  EXPECT_TRUE(preempts(jobs[1], jobs[0], 0ms, kNow));
  EXPECT_FALSE(preempts(jobs[0], jobs[1], 0ms, kNow));
  jobs.pop_back();
  EXPECT_EQ(verdict_on(jobs).next, 0);
  jobs[0].has_successor = true;
  EXPECT_EQ(verdict_on(jobs).shed, JobSet(1));
}

TEST(TriageRule, ARequestThatMayNotBeDroppedGivesWayOnlyForItsTimeout) {
  std::vector<Job> jobs = frames_due_in({-1000, 500});
  jobs[0].may_drop = false;
  jobs[0].has_successor = true;
  EXPECT_EQ(verdict_on(jobs).next, 0);
  jobs[0].timeout = kNow + 99ms;
  EXPECT_EQ(verdict_on(jobs).shed, JobSet(1));
}

TEST(TriageRule, NoPriorityStarvesASensor) {
  std::vector<Job> jobs = frames_due_in({100, 150});
  jobs[0].may_drop = false;
  jobs[1].priority = 5;
  EXPECT_EQ(verdict_on(jobs).next, 1);
  EXPECT_TRUE(verdict_on(jobs).shed.none());
  jobs[0].task_use = 0.4;
  EXPECT_EQ(verdict_on(jobs).next, 0);
}

TEST(TriageRule, AClaimedGuaranteeYieldsToAnotherTenantsReservation) {
  std::vector<Job> jobs = frames_due_in({10'000, 500});
  jobs[0].standing = Standing::kGuaranteed;
  jobs[0].run.typical = 1s;
  jobs[0].priority = 1000;
  jobs[0].tenant_use = 3;
  EXPECT_FALSE(preempts(jobs[1], jobs[0], 0ms, kNow));
  jobs[1].tenant = 2;
  EXPECT_EQ(verdict_on(jobs).next, 1);
  EXPECT_TRUE(preempts(jobs[1], jobs[0], 0ms, kNow));
  jobs[0].run.typical = 100ms;
  EXPECT_FALSE(preempts(jobs[1], jobs[0], 0ms, kNow)) << "it can wait";
}

TEST(TriageRule, AnImportantFrameStopsALesserRunOfItsFleetOnlyIfItCannotWait) {
  std::vector<Job> jobs = frames_due_in({500, 200});
  Job &running = jobs[0], &waiting = jobs[1];
  EXPECT_FALSE(preempts(waiting, running, 10ms, kNow));
  waiting.priority = 5;
  EXPECT_TRUE(preempts(waiting, running, 10ms, kNow));
  EXPECT_FALSE(preempts(waiting, running, 60ms, kNow));
  EXPECT_TRUE(preempts(waiting, running, 60ms, kNow, 20ms));
  ++waiting.tenant;
  EXPECT_FALSE(preempts(waiting, running, 10ms, kNow));
  --waiting.tenant;
  running.may_drop = false;
  running.task_use = 0.4;
  EXPECT_FALSE(preempts(waiting, running, 10ms, kNow));
}

// Tries every subset. REQUIRES: the jobs are in the order of their deadlines.
std::size_t most_on_time(const std::vector<Job>& jobs) {
  std::size_t most = 0;
  for (unsigned subset = 0; subset < 1U << jobs.size(); ++subset) {
    SteadyTime now = kNow;
    std::size_t on_time = 0;
    for (std::size_t i = 0; i < jobs.size(); ++i)
      if (JobSet(subset)[i] && (now += jobs[i].run.typical) <= jobs[i].deadline) ++on_time;
    most = std::max(most, on_time);
  }
  return most;
}

TEST(TriageRule, FairnessCostsEqualFramesNoResultAgainstExhaustiveSearch) {
  for (unsigned seed = 0; seed < 300; ++seed) {
    std::mt19937 random(seed);
    std::vector<int> times(1 + random() % 8);
    for (int& time : times) time = static_cast<int>(random() % 700);
    std::ranges::sort(times);
    std::vector<Job> jobs = frames_due_in(times);
    for (Job& job : jobs) job.task_use = 1 + 0.1 * static_cast<double>(random() % 4);
    const std::size_t best = most_on_time(jobs);
    std::size_t on_time = 0;
    for (SteadyTime now = kNow; !jobs.empty(); now += 100ms) {
      const Verdict verdict = triage(jobs, {.now = now});
      on_time += jobs.at(verdict.next.value()).is_hopeless(now) ? 0 : 1;
      for (std::size_t i = jobs.size(); i-- > 0;)
        if (verdict.shed[i] || verdict.next == i) jobs.erase(jobs.begin() + static_cast<std::ptrdiff_t>(i));
    }
    EXPECT_EQ(on_time, best) << "seed " << seed;
  }
}

}  // namespace
}  // namespace tideline::queue
