// Turnstile: threads that work side by side pass one point in the order in which they took their tickets. Thread-safe.
//
//   const auto ticket = turnstile.take();
//   auto response = run(request);
//   ticket.wait();
//   publish(response);  // the next ticket's turn comes when this one is destroyed
#pragma once

#include <condition_variable>
#include <list>
#include <mutex>

namespace tideline::fleet {

class Turnstile {
  using Line = std::list<std::condition_variable>;

 public:
  class Ticket {
   public:
    Ticket(const Ticket&) = delete;
    Ticket& operator=(const Ticket&) = delete;
    ~Ticket() {
      const std::lock_guard lock(owner_.mutex_);
      owner_.line_.erase(position_);
      if (!owner_.line_.empty()) owner_.line_.front().notify_one();
    }
    // Until all earlier tickets are destroyed.
    void wait() const {
      std::unique_lock lock(owner_.mutex_);
      position_->wait(lock, [&] { return position_ == owner_.line_.begin(); });
    }

   private:
    friend class Turnstile;
    Ticket(Turnstile& owner, Line::iterator position) : owner_(owner), position_(position) {}
    Turnstile& owner_;
    Line::iterator position_;
  };

  // The turnstile must outlive it.
  Ticket take() {
    const std::lock_guard lock(mutex_);
    return {*this, line_.emplace(line_.end())};
  }

 private:
  std::mutex mutex_;
  Line line_;  // guarded by mutex_
};

}  // namespace tideline::fleet
