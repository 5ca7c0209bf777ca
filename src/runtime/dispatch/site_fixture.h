// A gateway with cameras, one engine and an uplink with a deep queue, on a virtual clock, under the real dispatcher.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "runtime/dispatch/dispatcher.h"

namespace tideline::dispatch {

inline constexpr const char* kSimulatedVideo = "video";  // the option of the routes over the uplink

struct SimulatedCamera {
  double rate_hz = 5;
  Contract contract = {.guaranteed_hz = 5, .deadline = Millis(1000), .may_drop = true};
  double local_share = 0;   // as in RouteTerms
  double remote_share = 1;  // the same; below 0: it has no such route
  double local_rate_max_hz = 0;
  double size = 1;      // of its frames on the uplink, relative to those that the capacity counts
  Millis head_time{0};  // on the gateway's engine, before a frame takes the uplink
};

struct SimulatedSite {
  std::vector<SimulatedCamera> cameras = std::vector<SimulatedCamera>(3);
  Millis duration{60'000};
  Millis local_time{125};
  Millis beyond_link{100};  // the round trip and the server
  Millis server_time{0};    // the part of that for which a frame occupies the server, as far as the plan is concerned
  double planned_frames_per_s = 20;
  bool is_link_fair = false;  // the cameras' connections take turns on it, instead of sharing one queue
  // What the uplink carries, in frames a second.
  std::function<double(Millis)> capacity = [](Millis) { return 20; };
  // Of a lowered frame, by its quantiser: its bytes over those of a planned one.
  std::map<std::uint8_t, double> lowered_sizes = {};
  Recorder recorder = nullptr;
};

struct SimulatedOutcome {
  struct Camera {
    int offered = 0, on_time = 0, late = 0, dropped = 0, local = 0, hedges = 0, congested = 0;
    Millis silence{0};                         // the longest time without a result on time
    std::map<std::uint8_t, int> lowered = {};  // by quantiser
    double share() const { return static_cast<double>(on_time) / offered; }
  };
  std::vector<Camera> cameras;
  std::size_t link_queue_max = 0;  // in frames

  int sum(int Camera::*count) const {
    int total = 0;
    for (const Camera& camera : cameras) total += camera.*count;
    return total;
  }
};

class SiteSimulation {
 public:
  static constexpr Millis kStep{5};

  explicit SiteSimulation(SimulatedSite site)
      : site_(std::move(site)), outcome_{.cameras = std::vector<SimulatedOutcome::Camera>(site_.cameras.size())} {
    for (const SimulatedCamera& camera : site_.cameras) {
      const Millis link_time(1e3 * camera.size / site_.planned_frames_per_s);
      std::vector<RouteOffer> routes;
      if (camera.remote_share >= 0)
        routes.push_back({kRemote,
                          {.latency = camera.head_time + link_time + site_.beyond_link,
                           .engine = camera.head_time > Millis(0) ? "gateway" : "",
                           .engine_time = camera.head_time,
                           .link = "up",
                           .link_time = std::max(link_time, site_.server_time),
                           .share = camera.remote_share,
                           .option = kSimulatedVideo}});
      routes.push_back({kLocal,
                        {.latency = site_.local_time,
                         .engine = "gateway",
                         .engine_time = site_.local_time,
                         .share = camera.local_share,
                         .rate_max_hz = camera.local_rate_max_hz}});
      tasks_.push_back(dispatcher_.add_task());
      dispatcher_.offer(tasks_.back(), camera.contract, routes);
    }
  }

  SimulatedOutcome run() && {
    std::vector<Millis> on_time_at(tasks_.size());
    for (; now_ < site_.duration || !frames_.empty(); now_ += kStep) {
      advance(on_time_at);
      for (std::size_t i = 0; i < tasks_.size(); ++i) {
        if (arrival(site_, i, outcome_.cameras[i].offered) > std::min(now_, site_.duration - kStep)) continue;
        ++outcome_.cameras[i].offered;
        frames_[dispatcher_.submit(now_, tasks_[i], {.arrived = now_})] = {i, now_};
      }
      for (const Action& action : dispatcher_.step(now_)) perform(action);
      outcome_.link_queue_max = std::max(outcome_.link_queue_max, link_.size());
    }
    return std::move(outcome_);
  }

  // The cameras' phases are spread evenly.
  static Millis arrival(const SimulatedSite& site, std::size_t camera, int number) {
    const double phase = static_cast<double>(camera) / static_cast<double>(site.cameras.size());
    return Millis(1e3 * (number + phase) / site.cameras[camera].rate_hz);
  }

 private:
  static constexpr RouteId kRemote = 1, kLocal = 2;
  struct Work {
    Action action;
    double left = 1;
  };

  // In the order of arrival.
  static std::vector<Action> serve(std::deque<Work>& queue, double amount) {
    std::vector<Action> done;
    while (!queue.empty() && (amount -= std::exchange(queue.front().left, queue.front().left - amount)) > -1e-9) {
      done.push_back(queue.front().action);
      queue.pop_front();
    }
    return done;
  }

  // The oldest frame of each task gets an equal part.
  static std::vector<Action> serve_fairly(std::deque<Work>& queue, double amount) {
    std::map<TaskId, Work*> oldest;
    for (Work& work : queue) oldest.try_emplace(work.action.task, &work);
    std::vector<Action> done;
    for (const auto& [task, work] : oldest)
      if ((work->left -= amount / static_cast<double>(oldest.size())) <= 0) done.push_back(work->action);
    std::erase_if(queue, [](const Work& work) { return work.left <= 0; });
    return done;
  }

  void advance(std::vector<Millis>& on_time_at) {
    const double carried = site_.capacity(now_) * kStep.count() / 1e3;
    for (const Action& sent : site_.is_link_fair ? serve_fairly(link_, carried) : serve(link_, carried))
      returning_.emplace_back(now_ + site_.beyond_link, sent);
    std::vector<Action> results;
    for (const Action& run : serve(engine_, kStep / site_.local_time))
      if (run.route == kRemote)
        send(run);
      else
        results.push_back(run);
    for (; !returning_.empty() && returning_.front().first <= now_; returning_.pop_front())
      results.push_back(returning_.front().second);
    for (const Action& result : results) {
      dispatcher_.end(now_, result.attempt, {});
      const auto frame = frames_.extract(result.frame);
      if (!frame) continue;
      const auto [index, arrived] = frame.mapped();
      SimulatedOutcome::Camera& camera = outcome_.cameras[index];
      const bool is_on_time = now_ - arrived <= site_.cameras[index].contract.deadline;
      ++(is_on_time ? camera.on_time : camera.late);
      camera.local += result.route == kLocal ? 1 : 0;
      if (is_on_time) camera.silence = std::max(camera.silence, now_ - std::exchange(on_time_at[index], now_));
    }
  }

  void start(const Action& action) {
    const std::size_t index = frames_.at(action.frame).first;
    outcome_.cameras[index].hedges += action.is_hedge ? 1 : 0;
    if (action.route == kLocal) return engine_.push_back({action});
    outcome_.cameras[index].congested += action.is_congested ? 1 : 0;
    if (action.quantiser != 0) ++outcome_.cameras[index].lowered[action.quantiser];
    const Work head{action, site_.cameras[index].head_time / site_.local_time};
    if (head.left <= 0) return send(action);
    if (!action.is_guaranteed || action.is_standby) return engine_.push_back(head);
    // It preempts a spare run, which then starts again.
    const auto spare = std::ranges::find_if(engine_, [](const Work& work) { return work.action.is_standby; });
    if (spare != engine_.end() && spare->action.route == kLocal) spare->left = 1;
    engine_.insert(spare, head);
  }

  void send(const Action& action) {
    const double size = site_.cameras[std::ranges::find(tasks_, action.task) - tasks_.begin()].size;
    link_.push_back({action, action.quantiser != 0 ? size * site_.lowered_sizes.at(action.quantiser) : size});
  }

  void perform(const Action& action) {
    switch (action.kind) {
      case Action::Kind::kStart: return start(action);
      case Action::Kind::kDrop: ++outcome_.cameras[frames_.extract(action.frame).mapped().first].dropped; return;
      case Action::Kind::kCancel:
        if (std::erase_if(engine_, [&](const Work& work) { return work.action.attempt == action.attempt; }) > 0)
          dispatcher_.end(now_, action.attempt, {Ending::Kind::kFailure});
    }
  }

  const SimulatedSite site_;
  SimulatedOutcome outcome_;
  Dispatcher dispatcher_{site_.recorder};
  std::vector<TaskId> tasks_;
  Millis now_{0};
  std::map<FrameId, std::pair<std::size_t, Millis>> frames_;  // the camera, and the arrival
  std::deque<Work> link_, engine_;
  std::deque<std::pair<Millis, Action>> returning_;
};

inline SimulatedOutcome simulate(SimulatedSite site) { return SiteSimulation(std::move(site)).run(); }

// The most frames that any dispatcher could have on time if it knew the link's future, and could divide a frame among times and
// resources. With equal deadlines, serving the oldest frame that is not yet due is optimal for that.
inline double offline_bound(const SimulatedSite& site) {
  std::vector<Millis> arrivals;
  for (std::size_t i = 0; i < site.cameras.size(); ++i)
    for (int n = 0; SiteSimulation::arrival(site, i, n) < site.duration; ++n)
      arrivals.push_back(SiteSimulation::arrival(site, i, n));
  std::ranges::sort(arrivals);
  const Millis deadline = *site.cameras.front().contract.deadline;
  std::vector<double> left(arrivals.size(), 1);
  double served = 0;
  std::size_t first = 0;
  for (Millis now{0}; now < site.duration + deadline; now += SiteSimulation::kStep) {
    double amount = site.capacity(now) * SiteSimulation::kStep.count() / 1e3 + SiteSimulation::kStep / site.local_time;
    while (first < arrivals.size() && arrivals[first] + deadline + SiteSimulation::kStep < now) ++first;
    for (std::size_t i = first; i < arrivals.size() && arrivals[i] <= now && amount > 0; ++i) {
      const double part = std::min(amount, left[i]);
      left[i] -= part;
      amount -= part;
      served += part;
    }
  }
  return served;
}

}  // namespace tideline::dispatch
