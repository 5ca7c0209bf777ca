// Goal: sources that share workers get every tile exactly once, in turn, and within the bound that admission promises. Method:
// the scheduler in virtual time, with seeded completion orders and faults; the bound against the simulation.
#include "models/tiles/tile_scheduler.h"

#include <algorithm>
#include <numeric>
#include <random>
#include <utility>

#include <gtest/gtest.h>

#include "models/tiles/tile_load.h"

namespace tideline {
namespace {

using Assignment = TileScheduler::Assignment;
using Outcome = TileScheduler::Outcome;

std::vector<TileScheduler::TileWork> equal_tiles(std::size_t count) {
  return {count, {.work = 1.0 / static_cast<double>(count)}};
}

std::vector<Assignment> assign_at(TileScheduler& scheduler, std::chrono::milliseconds now) {
  SteadyTime until = SteadyTime::max();
  return scheduler.assign(SteadyTime(now), until);
}

// Source i is at home on node i; a tile takes 10 ms everywhere.
std::vector<TileLoad> equal_loads(std::size_t sources, std::size_t nodes, std::size_t tiles) {
  std::vector<TileLoad> loads;
  for (std::size_t source = 0; source < sources; ++source) {
    TileLoad& load = loads.emplace_back(TileLoad{.tiles = tiles, .home = source});
    for (std::size_t node = 0; node < nodes; ++node) load.workers.push_back({.node = node, .compute = Millis(10)});
    load.behind.push_back({.node = std::nullopt, .compute = Millis(3 + static_cast<double>(source))});
  }
  return loads;
}

TEST(TileScheduler, EveryTileCountsOnceInAnyOrderAndWithAnyFaults) {
  const std::vector<std::string> workers{"a", "b", "c", "d"};
  for (unsigned seed = 0; seed < 200; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    std::mt19937 random(seed);
    TileScheduler scheduler;
    constexpr std::size_t kSources = 3, kTiles = 7, kFrames = 3;
    std::map<TileScheduler::SourceId, std::vector<int>> merged;
    std::map<TileScheduler::SourceId, std::size_t> frames;
    for (std::size_t source = 0; source < kSources; ++source) {
      const auto id = scheduler.add_source(workers, source);
      scheduler.begin_frame(id, equal_tiles(kTiles));
      merged[id].resize(kTiles);
    }
    // Either may be a source's home.
    const std::size_t killed = random() % 4, frozen = (killed + 1 + random() % 3) % 4;
    const std::size_t healthy_steps = random() % 30;
    std::vector<Assignment> running;
    std::chrono::milliseconds now{0};
    for (std::size_t step = 0; !merged.empty(); ++step) {
      ASSERT_LT(step, 5000U) << "a source starves";
      for (const Assignment& started : assign_at(scheduler, now))
        if (step < healthy_steps || started.lane != frozen) running.push_back(started);
      now += std::chrono::milliseconds(1 + random() % 50);
      if (running.empty()) continue;
      std::swap(running[random() % running.size()], running.back());
      const Assignment done = running.back();
      running.pop_back();
      const bool fails = step >= healthy_steps && done.lane == killed;
      const bool counts = !fails && scheduler.is_wanted(done);
      scheduler.finish(done, fails ? Outcome::kFailed : Outcome::kDone, SteadyTime(now));
      if (!counts) continue;
      ++merged[done.source][done.tile];
      if (scheduler.tiles_left(done.source) > 0) continue;
      ASSERT_EQ(std::exchange(merged[done.source], std::vector<int>(kTiles)), std::vector<int>(kTiles, 1));
      scheduler.end_frame(done.source);
      if (++frames[done.source] < kFrames)
        scheduler.begin_frame(done.source, equal_tiles(kTiles));
      else
        merged.erase(done.source);
    }
  }
}

TEST(TileScheduler, AnIdleWorkerTakesItsVictimsInTurn) {
  TileScheduler scheduler;
  std::vector<TileScheduler::SourceId> ids;
  for (const char* home : {"a", "b", "c"}) {
    ids.push_back(scheduler.add_source({home, "idle"}, 0));
    scheduler.begin_frame(ids.back(), equal_tiles(9));
  }
  std::vector<TileScheduler::SourceId> victims;
  for (int ms = 0; ms < 6; ++ms)
    for (const Assignment& started : assign_at(scheduler, std::chrono::milliseconds(ms))) {
      if (started.lane == 0) continue;
      victims.push_back(started.source);
      scheduler.finish(started, Outcome::kDone, SteadyTime(std::chrono::milliseconds(ms + 1)));
    }
  EXPECT_EQ(victims, (std::vector{ids[0], ids[1], ids[2], ids[0], ids[1], ids[2]}));
}

TEST(TileScheduler, AFrozenVictimDoesNotBlockItsThief) {
  TileScheduler scheduler;
  const auto victim = scheduler.add_source({"victim", "thief"}, 0);
  const auto thief = scheduler.add_source({"thief"}, 0);
  scheduler.begin_frame(victim, equal_tiles(4));
  ASSERT_EQ(assign_at(scheduler, std::chrono::milliseconds(0)).size(), 2U);
  scheduler.begin_frame(thief, equal_tiles(4));
  SteadyTime until = SteadyTime::max();
  EXPECT_TRUE(scheduler.assign(SteadyTime(std::chrono::milliseconds(1)), until).empty());
  const std::vector<Assignment> started = scheduler.assign(until, until);
  ASSERT_EQ(started.size(), 1U);
  EXPECT_EQ(started[0].source, thief);
}

TEST(TileScheduler, ASlowFirstTileDoesNotKeepAThiefAway) {
  TileScheduler scheduler;
  const auto source = scheduler.add_source({"home", "thief"}, 0);
  scheduler.begin_frame(source, equal_tiles(2));
  for (const Assignment& started : assign_at(scheduler, std::chrono::milliseconds(0)))
    scheduler.finish(started, Outcome::kDone, SteadyTime(std::chrono::milliseconds(started.lane == 0 ? 1 : 100)));
  scheduler.end_frame(source);
  scheduler.begin_frame(source, equal_tiles(2));
  EXPECT_EQ(assign_at(scheduler, std::chrono::milliseconds(100)).size(), 2U);
}

TEST(TileScheduler, AWorkerThatWasSlowOnceSoonHasItsShareAgain) {
  TileScheduler scheduler;
  const auto source = scheduler.add_source({"steady", "waking"}, std::nullopt);
  std::multimap<std::chrono::milliseconds, Assignment> running;  // by their ends
  std::chrono::milliseconds now{0};
  bool has_woken = false;
  std::array<int, 2> tiles{};
  for (int frame = 0; frame < 30; ++frame) {
    tiles = {};
    scheduler.begin_frame(source, equal_tiles(16));
    while (scheduler.tiles_left(source) > 0) {
      for (const Assignment& started : assign_at(scheduler, now)) {
        const bool is_slow = started.lane == 1 && !std::exchange(has_woken, true);
        running.emplace(now + std::chrono::milliseconds(is_slow ? 300 : 1), started);
        ++tiles.at(started.lane);
      }
      for (++now; running.contains(now);) scheduler.finish(running.extract(now).mapped(), Outcome::kDone, SteadyTime(now));
    }
    scheduler.end_frame(source);
  }
  EXPECT_EQ(tiles, (std::array{8, 8}));
}

TEST(TileScheduler, BusySourcesKeepTheirTilesAndIdleOnesHelp) {
  const std::vector<Millis> backlog(20, Millis(0));
  const auto busy = simulate_tiles(equal_loads(4, 4, 12), std::vector(4, backlog));
  // The last frames are shared with the sources that have finished.
  for (std::size_t source = 0; source < 4; ++source)
    for (std::size_t frame = 0; frame < 18; ++frame) EXPECT_EQ(busy[source][frame].tiles[source], 12U);
  const auto alone = simulate_tiles(equal_loads(4, 4, 12), {backlog, {}, {}, {}});
  EXPECT_EQ(alone[0].back().tiles, std::vector<std::size_t>(4, 3));
  EXPECT_NEAR((alone[0].back().finished - alone[0].back().started).count(), 3 * 10 + 3, 1e-3);
}

TEST(TileScheduler, ASourceWithoutAHomeIsServedBesideBusyOnes) {
  std::vector<TileLoad> loads = equal_loads(2, 2, 4);
  loads.push_back(loads.front());
  loads.back().home.reset();
  const std::vector<Millis> backlog(50, Millis(0));
  EXPECT_LT(simulate_tiles(loads, {backlog, backlog, {Millis(5)}})[2][0].finished, Millis(100));
}

TEST(TileScheduler, NoSimulatedFrameExceedsTheBound) {
  double closest = 0;
  for (unsigned seed = 0; seed < 150; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    std::mt19937 random(seed);
    const auto up_to = [&](double ms) { return Millis(std::uniform_real_distribution<double>(0.1 * ms, ms)(random)); };
    const std::size_t nodes = 1 + random() % 6, gateway = random() % (nodes + 1);
    const double link_ms = seed % 2 == 0 ? 0.5 : 15;
    std::vector<TileLoad> loads(1 + random() % 4);
    std::vector<std::vector<Millis>> arrivals;
    for (TileLoad& load : loads) {
      const std::size_t home = random() % nodes;
      // Through a hub: one link up from the source, and one down to the node.
      const auto step = [&](std::size_t node, double ms) {
        TileLoad::Step made{.node = node, .compute = up_to(ms)};
        for (const std::size_t link : {home, nodes + node})
          if (node != home) made.hops.push_back({link, up_to(link_ms), up_to(link_ms), up_to(2)});
        return made;
      };
      load.tiles = 1 + random() % 16;
      for (std::size_t node = 0; node < nodes; ++node) {
        if (node == home) load.home = load.workers.size();
        if (node == home || random() % 4 > 0) load.workers.push_back(step(node, 40));
      }
      load.before.push_back(step(home, 5));
      load.behind.push_back(step(gateway, 30));
      std::vector<Millis>& times = arrivals.emplace_back();
      for (Millis at{0}; times.size() < 15; at += up_to(seed % 3 == 0 ? 10 : 600)) times.push_back(at);
    }
    const auto frames = simulate_tiles(loads, arrivals);
    for (std::size_t source = 0; source < loads.size(); ++source) {
      const Millis bound = worst_frame_times(loads)[source];
      ASSERT_EQ(frames[source].size(), 15U);
      for (const SimulatedFrame& frame : frames[source]) {
        ASSERT_EQ(std::accumulate(frame.tiles.begin(), frame.tiles.end(), std::size_t{0}), loads[source].tiles);
        ASSERT_LE((frame.finished - frame.started).count(), bound.count());
        closest = std::max(closest, (frame.finished - frame.started) / bound);
      }
    }
  }
  EXPECT_GT(closest, 0.8) << "the bound is loose everywhere";
}

}  // namespace
}  // namespace tideline
