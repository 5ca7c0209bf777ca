// Which tasks of a site are in time together: the judge of every plan of the queueing model (docs/internals/admission.md).
//
// It looks at a request of each task at some hundred moments. Every other task's last request came a while before, as long as
// chance has it, and a request waits at each place, an engine or a direction of a link, for what is there of it: on an engine for
// all that came before, on a link for the part that others take of it meanwhile. A task is in time when its request is at all
// of them but 0.8 %, with arrivals at random but 0.4 %.
//
// So only tasks that run count. And all that a request waits for grows with each task, with its rate and with the time that it
// takes somewhere, and with nothing else: what is in time stays so with a task less, a faster place or a later deadline.
//
// The moments belong to the names of tasks and sources, and are the same however many tasks there are. Where more than a dozen
// requests meet, all of them are taken to wait for the same, and for a little more than there is, so that it holds for the next
// few too. Not thread-safe. Refers to the fleet and the demands.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <tuple>
#include <vector>

#include "planning/fleet/demand.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

class InTime {
 public:
  // No task runs at first.
  InTime(const Fleet& fleet, const Demands& demands);

  // The task runs with this one of its cuts, if then all are in time; otherwise all is as before. REQUIRES: it does not run.
  bool add(std::size_t task, std::uint32_t cut);
  // The same without asking: for what was there before.
  void put(std::size_t task, std::uint32_t cut);
  // REQUIRES: it runs.
  void remove(std::size_t task);
  // By task: the cut with which it runs, or nothing. In place of what ran.
  void start(const std::vector<std::optional<std::uint32_t>>& cuts);
  // Forgets what was taken for more than there is: what add() has let in still holds.
  void settle();

  bool runs(std::size_t task) const { return cuts_[task].has_value(); }
  std::uint32_t cut(std::size_t task) const { return *cuts_[task]; }
  // Whether all that run are in time.
  bool holds() const;
  // The same of all but one.
  bool holds_but_for(std::size_t task) const;
  // What the task's requests stay below, all but those that may be late. REQUIRES: it runs.
  double latency_s(std::size_t task) const;
  // How much of its time a place is busy.
  double load(std::uint32_t place) const { return places_[place].load; }
  // Tasks whose requests come by there.
  std::vector<std::size_t> tasks_at(std::uint32_t place) const;

  // Makes a place so many times as fast as it is, for who asks what would help.
  void set_speed(std::uint32_t place, double times);

 private:
  struct Visitor {
    std::uint64_t key = 0;  // of the stream: its name
    std::size_t task = 0;
    double busy_s = 0;
    double gap_s = 0;
    bool operator<(const Visitor& other) const { return std::tie(key, task) < std::tie(other.key, other.task); }
  };
  // What requests wait for at a place: each visitor's own at every moment; or (is_common) the work that is there, and for a link
  // how many have brought it, for all; or nothing.
  struct Look {
    std::vector<float> waits_s;
    bool is_common = false;
    double good_for_load = 0;  // what is common need not be made anew below it, and for no longer visits
    double good_for_busy_s = 0;
  };
  struct Place {
    std::vector<Visitor> visitors;  // in their order, so that sums do not depend on who came first
    double load = 0;
    double rate_hz = 0;
    double times = 1;  // as fast as it is
    Look look;
  };
  struct Arrival;

  const StreamDemand& demand(std::size_t task, std::size_t source) const {
    return demands_.cuts(task)[*cuts_[task]].streams[source];
  }
  std::vector<std::uint32_t> places_of(std::size_t task) const;
  void enter(std::size_t task, std::uint32_t cut);
  void leave(std::size_t task);
  static void count_load(Place& place);

  bool is_full(const Place& place) const;
  bool is_outdated(const Place& place) const;
  void look(std::uint32_t place, double growth);
  void look_common(Place& place, bool is_link, double growth);
  void look_each(Place& place, bool is_link);
  double back_s(const Place& place) const;
  // Requests that came in the time before each moment, or (`is_later`) that will come after it; by moment and time.
  std::vector<Arrival> arrivals(const Place& place, double within_s, bool is_later) const;
  double work_before(const Place& place, std::uint32_t self, std::span<const Arrival> came) const;
  double wait_on_link(const Place& place, std::uint32_t self, std::span<const Arrival> came,
                      std::span<const Arrival> comes) const;
  std::vector<double> latencies_s(std::size_t task, std::size_t source, bool only_common = false) const;
  // `only_common`: whatever it waits for where each is looked at.
  bool is_late(std::size_t task, bool only_common = false) const;
  // As any other task of its kind with the same cut.
  bool waits_like_its_kind(std::size_t task) const;

  const Fleet& fleet_;
  const Demands& demands_;
  const bool periodic_;
  const std::uint32_t moments_;
  std::vector<std::vector<std::uint64_t>> keys_;    // by task and source
  std::vector<std::optional<std::uint32_t>> cuts_;  // by task
  std::vector<Place> places_;
};

}  // namespace tideline::fleet
