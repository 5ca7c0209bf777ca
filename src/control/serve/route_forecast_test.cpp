// Goal: under any load, the forecast keeps a route busy and its requests on time. Method: routes of stages with FIFO queues on a
// virtual clock, of which the forecast knows nothing at first.
#include "control/serve/route_forecast.h"

#include <algorithm>
#include <deque>
#include <map>
#include <random>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

namespace tideline::serve {
namespace {

constexpr Millis kTimeLimit{1000};

struct RouteStage {
  double ms = 0;
  std::size_t workers = 1;
};
using Stages = std::vector<RouteStage>;

class LoadedRoute {
 public:
  struct Load {
    double over_capacity = 10;
    int burst = 1;        // requests that arrive together
    double slowdown = 1;  // of the last stage
  };

  // `times_out`: a run ends at the limit, but keeps its places in the queues.
  LoadedRoute(Stages stages, bool times_out) : stages_(std::move(stages)), times_out_(times_out) {
    for (const RouteStage& stage : stages_) free_at_.emplace_back(stage.workers);
  }

  // The results on time, over the route's capacity or a lower demand, after some time to learn.
  double share_under(const Load& load) {
    (void)run_for(Millis(20'000), load);
    return run_for(Millis(120'000), load);
  }

 private:
  struct Running {
    RouteForecast::RunId id = 0;
    bool is_on_time = false;
  };

  double run_for(Millis time, const Load& load) {
    Stages stages = stages_;
    stages.back().ms *= load.slowdown;
    Millis period{0};
    for (const RouteStage& stage : stages) period = std::max(period, Millis(stage.ms / static_cast<double>(stage.workers)));
    double on_time = 0;
    for (Millis next = now_, end = now_ + time; now_ < end; now_ += Millis(2)) {
      for (; next <= now_; next += load.burst * period / load.over_capacity)
        for (int i = 0; i < load.burst; ++i) waiting_.push_back(now_);
      while (!ends_.empty() && ends_.begin()->first <= now_) {
        const Running run = ends_.extract(ends_.begin()).mapped();
        using enum RouteForecast::Outcome;
        forecast_.end(now_, run.id, run.is_on_time || !times_out_ ? kResult : kUnfinished);
        on_time += run.is_on_time ? 1 : 0;
      }
      for (; !waiting_.empty() && now_ >= forecast_.opens_at(now_); waiting_.pop_back()) {
        if (waiting_.back() == now_ || now_ - waiting_.back() < forecast_.spare_time(now_)) start(stages, waiting_.back());
      }
    }
    return on_time * period / time / std::min(1.0, load.over_capacity);
  }

  void start(const Stages& stages, Millis arrived) {
    Millis at = now_;
    for (std::size_t i = 0; i < stages.size(); ++i) {
      Millis& worker = *std::ranges::min_element(free_at_[i]);
      const Millis free_at = worker;
      at = std::max(at, worker) + Millis(stages[i].ms * jitter_(random_));
      worker = times_out_ ? std::max(free_at, std::min(at, arrived + kTimeLimit)) : at;
    }
    ends_.emplace(times_out_ ? std::min(at, arrived + kTimeLimit) : at,
                  Running{forecast_.begin(now_), at <= arrived + kTimeLimit});
  }

  const Stages stages_;
  const bool times_out_;
  std::vector<std::vector<Millis>> free_at_;
  std::deque<Millis> waiting_;
  std::multimap<Millis, Running> ends_;
  RouteForecast forecast_{8, kTimeLimit};
  Millis now_{0};
  std::mt19937 random_{1};  // NOLINT(bugprone-random-generator-seed): the test must be repeatable.
  std::lognormal_distribution<double> jitter_{0, 0.02};
};

TEST(RouteForecast, OverloadCostsOnlyTheMissingCapacity) {
  int number = 0;
  for (const Stages& stages : {Stages{{625}, {100}}, Stages{{500}, {250}}, Stages{{400}, {400}}, Stages{{100}, {625}},
                               Stages{{300}}, Stages{{40}}, Stages{{700, 4}}, Stages{{50}, {300, 99}, {200, 2}}}) {
    SCOPED_TRACE(number++);
    for (const bool times_out : {false, true})
      for (const double load : {0.9, 2.3, 10.0})
        EXPECT_GE(LoadedRoute(stages, times_out).share_under({.over_capacity = load}), load < 1 ? 0.97 : 0.85)
            << "load " << load << ", timeouts " << times_out;
  }
}

TEST(RouteForecast, ParallelWorkersTakeABurstAtOnce) {
  LoadedRoute route({{700, 4}}, true);
  EXPECT_GE(route.share_under({.over_capacity = 0.5, .burst = 4}), 0.97);
  EXPECT_GE(route.share_under({}), 0.85);
  EXPECT_GE(route.share_under({.over_capacity = 0.5, .burst = 4}), 0.97);
}

TEST(RouteForecast, DemandIsLightWhileTheCallerAloneWouldLeaveItsRouteIdle) {
  RouteForecast forecast(8, kTimeLimit);
  Millis now{0};
  const auto is_light = [&](double gap_ms, double busy_ms) {
    for (int i = 0; i < 20; ++i) {
      forecast.note_arrival(now += Millis(gap_ms));
      forecast.end(now, forecast.begin(now - Millis(900)), RouteForecast::Outcome::kResult, Millis(busy_ms));
    }
    return forecast.is_demand_light(now);
  };
  EXPECT_FALSE(is_light(600, 0));
  EXPECT_FALSE(is_light(600, 700));
  EXPECT_FALSE(is_light(50, 70));
  EXPECT_TRUE(is_light(600, 70));
  EXPECT_FALSE(forecast.is_demand_light(now + (10 * kTimeLimit)));
}

TEST(RouteForecast, FollowsASlowdownAndTheRecovery) {
  for (const bool times_out : {false, true}) {
    LoadedRoute route({{100}, {200, 4}}, times_out);
    for (const double slowdown : {1.0, 3.5, 1.0, 20.0, 1.0})
      EXPECT_GE(route.share_under({.slowdown = slowdown}), slowdown < 20 ? 0.85 : 0) << slowdown << ", timeouts " << times_out;
  }
}

}  // namespace
}  // namespace tideline::serve
