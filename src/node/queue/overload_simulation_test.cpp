// Cameras on gateways of their own share a server whose speed follows a trace, under the real dispatcher and the real queue. The
// rival is a queue in the order of arrival that skips hopeless requests.
#include <algorithm>
#include <numeric>

#include <gtest/gtest.h>

#include "node/queue/simulated_engine.h"
#include "runtime/dispatch/dispatcher.h"

namespace tideline::queue {
namespace {

using namespace std::chrono_literals;

struct Camera {
  Millis period, deadline;
  Millis head;  // on its gateway and link
  Millis tail;  // on the server
  int priority = 0;
  std::uint64_t fleet = 1;
  double honesty = 1;  // the part of its load that it has reserved
};
using Cameras = std::vector<Camera>;

constexpr Millis kDuration = 60s, kWayBack = 2ms;

struct Shot {
  Millis at;
  std::size_t camera;
  double jitter;
};

// Each camera keeps a random phase.
std::vector<Shot> shots_of(const Cameras& cameras, unsigned seed) {
  std::mt19937 random(seed);
  std::vector<Shot> shots;
  for (std::size_t i = 0; i < cameras.size(); ++i)
    for (Millis at = std::uniform_real_distribution()(random) * cameras[i].period; at < kDuration; at += cameras[i].period)
      shots.push_back({at, i, std::lognormal_distribution(0.0, 0.05)(random)});
  std::ranges::sort(shots, {}, &Shot::at);
  return shots;
}

// By camera, the part of its frames that are on time.
using Shares = std::vector<double>;
double mean(std::span<const double> shares) {
  return std::reduce(shares.begin(), shares.end()) / static_cast<double>(shares.size());
}

class SharedServer {
 public:
  SharedServer(Cameras cameras, SpeedTrace speed) : cameras_(std::move(cameras)), speed_(std::move(speed)) {
    for (const Camera& camera : cameras_) {
      tasks_.push_back(dispatcher_.add_task());
      dispatcher_.offer(
          tasks_.back(),
          {.priority = camera.priority, .guaranteed_hz = 1s / camera.period, .deadline = camera.deadline, .may_drop = true},
          {{1, {.latency = camera.head + camera.tail, .link = std::to_string(tasks_.back()), .link_time = camera.tail}}});
    }
  }

  Shares run(unsigned seed) && {
    for (const Shot& shot : shots_of(cameras_, seed)) {
      run_until(shot.at);
      frames_.emplace(dispatcher_.submit(now_, tasks_[shot.camera], {.arrived = now_, .is_replaceable = true}), shot);
    }
    run_until(kDuration + 2s);
    return on_time_;
  }

 private:
  using Engine = SimulatedEngine<dispatch::Action>;

  void send(const dispatch::Action& action) {
    const Shot& shot = frames_.at(action.frame);
    const Camera& camera = cameras_[shot.camera];
    const SteadyTime timeout = virtual_time(now_ + camera.deadline + 5s);
    const Demand demand{.job = {.standing = action.is_guaranteed ? Standing::kGuaranteed : Standing::kSpare,
                                .deadline = virtual_time(shot.at + camera.deadline),
                                .timeout = timeout,
                                .may_drop = true,
                                .priority = camera.priority,
                                .task = action.task},
                        .order = timeout,
                        .fleet = camera.fleet,
                        .reservation = reservation_,
                        .share = camera.honesty * camera.tail / camera.period};
    on_links_.emplace(now_ + camera.head,
                      Engine::Run{action, demand, shot.jitter * camera.tail, static_cast<std::uint64_t>(camera.tail.count())});
  }

  void run_until(Millis until) {
    while (now_ < until) {
      for (const dispatch::Action& action : dispatcher_.step(now_))
        if (action.kind == dispatch::Action::Kind::kStart) send(action);
      const double speed = speed_(now_);
      const Millis next = std::min({until, now_ + server_.next_end(speed), on_links_.empty() ? until : on_links_.begin()->first});
      for (const Engine::Run& run : server_.advance(next, next - std::exchange(now_, next), speed)) {
        dispatcher_.end(now_, run.payload.attempt,
                        {run.is_shed ? dispatch::Ending::Kind::kDropped : dispatch::Ending::Kind::kResult});
        const Shot& shot = frames_.at(run.payload.frame);
        const Camera& camera = cameras_[shot.camera];
        if (!run.is_shed && now_ + kWayBack <= shot.at + camera.deadline) on_time_[shot.camera] += camera.period / kDuration;
      }
      while (!on_links_.empty() && on_links_.begin()->first <= now_)
        server_.add(now_, on_links_.extract(on_links_.begin()).mapped());
    }
  }

  const Cameras cameras_;
  const SpeedTrace speed_;
  const std::shared_ptr<int> reservation_ = std::make_shared<int>();
  Millis now_{0};
  dispatch::Dispatcher dispatcher_;
  std::vector<dispatch::TaskId> tasks_;
  std::map<dispatch::FrameId, Shot> frames_;
  std::multimap<Millis, Engine::Run> on_links_;
  Engine server_;
  Shares on_time_ = Shares(cameras_.size());
};

// REQUIRES: the cameras have equal times.
double rival_share(const Cameras& cameras, const SpeedTrace& speed, unsigned seed) {
  const Camera& camera = cameras.front();
  const std::vector<Shot> shots = shots_of(cameras, seed);
  Millis now{0}, usual = camera.tail;
  double on_time = 0;
  for (const Shot& shot : shots) {
    now = std::max(now, shot.at + camera.head);
    if (now + 1.5 * usual > shot.at + camera.deadline) continue;
    const Millis took = shot.jitter * camera.tail / speed(now);
    usual += 0.2 * (took - usual);
    now += took;
    on_time += now <= shot.at + camera.deadline ? 1 : 0;
  }
  return on_time / static_cast<double>(shots.size());
}

SpeedTrace steady(double speed) {
  return [speed](Millis) { return speed; };
}

// Each fills 80 to 90 % of the server: whole models, split ones with little slack, and cameras with many frames in a deadline.
const std::array kFleets{Cameras(12, {640ms, 600ms, 2ms, 43ms}), Cameras(24, {2s, 1400ms, 800ms, 72ms}),
                         Cameras(6, {100ms, 1s, 5ms, 15ms})};

class SlowServer : public testing::TestWithParam<std::size_t> {};

TEST_P(SlowServer, LosesOnlyTheCapacityThatItLacks) {
  Cameras cameras = kFleets.at(GetParam());
  const std::size_t important = cameras.size() / 6;
  for (std::size_t i = 0; i < important; ++i) cameras[i].priority = 1;
  unsigned seed = 0;
  for (const SpeedTrace& speed :
       {steady(1), steady(0.8), steady(0.5), steady(0.3), neighbour_speed(1), neighbour_speed(2), wandering_speed(3)}) {
    SCOPED_TRACE(++seed);
    const Shares shares = SharedServer(cameras, speed).run(seed);
    const std::span equals = std::span(shares).subspan(important);
    EXPECT_GE(mean(shares), 0.97 * rival_share(cameras, speed, seed));
    EXPECT_GE(mean(std::span(shares).first(important)), 0.95);
    // To within one frame.
    EXPECT_GE(std::ranges::min(equals) + cameras[0].period / kDuration, 0.5 * mean(equals));
  }
}
INSTANTIATE_TEST_SUITE_P(Fleets, SlowServer, testing::Range<std::size_t>(0, kFleets.size()));

// Split cameras, whose gateways take half of the deadline. The server has a quarter of its speed in every other 3 s.
TEST(SharedServerSimulation, AHighPriorityIsOnTimeWhenASlowdownBegins) {
  Cameras cameras(12, {527ms, 769ms, 370ms, 36ms});
  cameras[0].priority = cameras[1].priority = 1;
  const SpeedTrace speed = [](Millis now) { return static_cast<int>(now / 3s) % 2 == 0 ? 1 : 0.25; };
  for (unsigned seed = 1; seed <= 20; ++seed) {
    const Shares shares = SharedServer(cameras, speed).run(seed);
    // Half of the frames fall into slowdowns.
    EXPECT_GE(std::min(shares[0], shares[1]), 0.975) << seed;
    EXPECT_GE(mean(shares), 0.93 * rival_share(cameras, speed, seed)) << seed;
  }
}

TEST(SharedServerSimulation, AFasterServerNeverGivesFewerResults) {
  double before = 0;
  for (const double speed : {0.1, 0.2, 0.4, 0.6, 0.75, 1.0}) {
    const double share = mean(SharedServer(kFleets[0], steady(speed)).run(1));
    EXPECT_GT(share, std::exchange(before, share)) << speed;
  }
  EXPECT_GT(before, 0.99);
}

TEST(SharedServerSimulation, FleetsShareTheLossByTheirReservationsAndKeepTheirOwnPriorities) {
  Cameras cameras = kFleets[0];
  cameras[0].priority = 1;
  for (std::size_t i = 4; i < cameras.size(); ++i) std::tie(cameras[i].fleet, cameras[i].priority) = std::pair(2, 1000);
  const Shares shares = SharedServer(cameras, steady(0.5)).run(1);
  EXPECT_NEAR(mean(std::span(shares).first(4)), mean(std::span(shares).subspan(4)), 0.05);
  EXPECT_GE(shares[0], 0.95);
}

TEST(SharedServerSimulation, NoClaimPushesAnotherFleetOut) {
  Cameras cameras = kFleets[0];
  cameras.insert(cameras.end(), 4,
                 {.period = 50ms, .deadline = 80ms, .head = 1ms, .tail = 30ms, .priority = 1000, .fleet = 2, .honesty = 0.04});
  const Shares shares = SharedServer(cameras, steady(1)).run(1);
  EXPECT_GE(mean(std::span(shares).first(kFleets[0].size())), 0.99);
}

}  // namespace
}  // namespace tideline::queue
