// Shares: what each task has of this node, of its engine's time and of its links to other nodes, and who goes first by it.
//
// A share is a rate and a burst. What a task asks for is within its share as long as what it was given so far, at that rate,
// is at most the burst ahead of the clock (the generic cell rate algorithm). Within its share a request has its place among the
// others by its deadline; what is beyond it gets only what is left: it runs when nobody waits who is within theirs, gives way
// when somebody comes, and leaves over a link in pieces, each when that has nothing else to carry. So with shares that add up to
// no more than there is, no task can take another's, and nothing lies idle while somebody wants it.
//
// What a task gets of what is left counts as given: who asks for ten times their share and gets as much of it anyway has no
// claim to go before others besides. Who waits beyond their share until it has caught up is within it from then on, so nobody
// starves. What was given beyond a share is soon forgotten (two runs or messages at its rate).
//
// A share is worker time, so it buys fewer runs on a node that is slower than planned. Requests within their guaranteed rate then
// keep their place all the same, and the queue divides the node by these shares (docs/internals/node-queue.md).
//
// Tasks without a share have together what the shares leave of the engine, and of links what nobody carries. On a node where
// nobody has a share everything is by deadline alone.
//
// Times are given, never asked for. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "core/base/result.h"
#include "core/base/units.h"
#include "net/wire/messages.h"

namespace tideline {

// One task's rate of something: nanoseconds of the engine per second, or bytes per second of a link.
class RateShare {
 public:
  using Precedence = std::shared_ptr<const void>;

  RateShare(double per_second, Nanos burst) : per_second_(per_second), burst_(burst) {}

  void change(double per_second, Nanos burst);
  // Whether what comes now is within the share; then `amount` is taken from it.
  bool take(SteadyTime now, double amount, const Precedence& precedence = nullptr);
  // The next take() must show the result, while that exists. Null if another request has precedence.
  Precedence claim_precedence();
  // So much was given beyond the share, of what others had left.
  void add_rest(SteadyTime now, double amount);
  // What was taken turned out to be so much more, or (negative) less.
  void correct(SteadyTime now, double amount);
  // When something would be within it again.
  SteadyTime due() const;
  double per_second() const;
  // Whether so much at once stays within the burst.
  bool covers(double amount) const;

 private:
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  double per_second_;
  Nanos burst_;
  SteadyTime paid_until_{};  // what was given so far, at the rate
  SteadyTime used_at_{};
  std::weak_ptr<const void> precedence_;
};

// A link as its sender has loaded it: when everything that has left would be through.
class LinkLoad {
 public:
  void set_speed(double bytes_per_s);
  void add(SteadyTime now, double bytes);
  // The same, if there is nothing under way.
  bool add_if_free(SteadyTime now, double bytes);
  SteadyTime free_at() const;
  // What a message that lets others go first is cut into: some milliseconds of the link.
  std::size_t piece_bytes() const;

 private:
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  double bytes_per_s_ = 1;
  SteadyTime free_at_{};
};

// When a message may leave: `now`, and it counts as having done so; otherwise when to ask again.
struct Leave {
  SteadyTime at;
  // Beyond its share it leaves in pieces, each when nothing else is under way: its first piece alone is counted yet.
  std::shared_ptr<LinkLoad> in_pieces = nullptr;
};

// What is beyond its share, or without one: when nothing is under way.
Leave leave_when_free(const std::shared_ptr<LinkLoad>& load, SteadyTime now, double bytes);

// A task's part of one link.
struct LinkShare {
  std::shared_ptr<RateShare> rate;
  std::shared_ptr<LinkLoad> load;
  Leave leave(SteadyTime now, double bytes) const;
};

// The reservations of one node. Each task has an account, and each of its stages a booking there. The account reserves the
// largest of their shares, so a task never competes with itself, and it ends with the last of them.
class ShareBook {
 public:
  class Booking;
  struct Holder {
    std::uint64_t account = 0;
    wire::SessionId session = {};
    bool computes = true;
    std::string next = {};  // the node that the stage calls, if any
  };

  // A share of the engine is a fraction of all its workers together.
  explicit ShareBook(int workers = 1) : engine_ns_per_ppm_(1e3 * workers) {}

  // Errors as of Booking::change(). The book must outlive the result.
  Result<std::shared_ptr<Booking>> book(Holder holder, const wire::Share& share);
  // What tasks without a share have of the engine together; null: nobody has one.
  std::shared_ptr<RateShare> rest_of_engine();
  // The sum of all engine shares.
  std::uint32_t reserved_ppm();
  // The link to that node, when somebody has a share of it.
  std::shared_ptr<LinkLoad> load_of(const std::string& next);

 private:
  // The engine in millionths, or a link in bytes per second.
  struct Resource {
    struct Claim {
      wire::SessionId session;
      std::uint64_t amount = 0;
      Nanos burst{0};
    };
    struct Account {
      std::map<const Booking*, Claim> claims;
      std::uint64_t amount = 0;
      std::shared_ptr<RateShare> rate = std::make_shared<RateShare>(1, Nanos(0));
    };
    // What the other accounts have, if that leaves no room for this one to grow to `amount`.
    std::optional<double> obstacle(std::uint64_t account, std::uint64_t amount, double capacity) const;
    // Allocates nothing for the amount 0.
    void set(const Booking& booking, std::uint64_t amount, Nanos burst, double per_unit);

    std::map<std::uint64_t, Account> accounts;
    std::uint64_t reserved = 0;
  };
  struct Link {
    Resource shares;
    std::shared_ptr<LinkLoad> load = std::make_shared<LinkLoad>();
  };

  const double engine_ns_per_ppm_;  // each second
  std::mutex mutex_;
  // Guarded by mutex_:
  Resource engine_;
  std::shared_ptr<RateShare> rest_;
  std::map<std::string, Link> links_;
};

class ShareBook::Booking {
 public:
  Booking(ShareBook& book, Holder holder) : book_(book), holder_(std::move(holder)) {}
  ~Booking() { (void)change({}); }
  Booking(const Booking&) = delete;
  Booking& operator=(const Booking&) = delete;

  // An amount above 0 also replaces those of the session's other stages. kOverloaded, and no change, if the account would grow
  // beyond what the others leave.
  Status change(const wire::Share& share);

  struct EngineShare {
    std::shared_ptr<RateShare> rate;  // of the account; null: it has none
    bool is_own = false;              // This stage has asked for a share.
  };
  EngineShare engine() const;
  // The account's, if this stage has asked for one.
  std::optional<LinkShare> link() const;
  std::uint64_t account() const { return holder_.account; }
  const wire::SessionId& session() const { return holder_.session; }

 private:
  ShareBook& book_;
  const Holder holder_;
};

}  // namespace tideline
