// Crew: does what has to wait for others, so that whoever wants it done need not: piece after piece, some at the same time, on
// threads that end when there is nothing to do. Thread-safe. Its destructor finishes what was given to it.
//
//   if (!crew.take([task] { task->deploy(); })) task->say("no threads");
#pragma once

#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <list>
#include <mutex>
#include <thread>

namespace tideline::fleet {

class Crew {
 public:
  explicit Crew(std::size_t at_once) : at_once_(at_once) {}
  ~Crew();
  Crew(const Crew&) = delete;
  Crew& operator=(const Crew&) = delete;

  // Begun in the order in which it was given. False when the system gives no thread for it: then it is not done. REQUIRES: `work`
  // does not throw.
  bool take(std::function<void()> work);

 private:
  void go_on(std::list<std::thread>::iterator self);

  const std::size_t at_once_;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable ended_one_;
  std::deque<std::function<void()>> waiting_;
  std::list<std::thread> threads_;
  std::list<std::thread> ended_;  // to be joined
};

}  // namespace tideline::fleet
