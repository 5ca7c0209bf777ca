// Goal: every event is delivered in order or counted as lost, whatever the destination and the disk do. Method: Delivery with a
// real spool, and a sink whose replies the test decides.
#include "runtime/sinks/delivery.h"

#include <array>
#include <atomic>
#include <fstream>
#include <numeric>
#include <random>

#include "runtime/sinks/delivery_fixture.h"

namespace tideline::answers {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

// The far end of a ScriptedSink.
class Receiver {
 public:
  using Script = std::function<Reply(int number, const std::string& task)>;
  void reply_with(Script script) {
    const std::lock_guard lock(mutex_);
    script_ = std::move(script);
  }
  void go_down() {
    reply_with([](int, const std::string&) { return Reply::retry("down"); });
  }
  void come_up() { reply_with(nullptr); }
  Reply receive(const Event& event) {
    const std::lock_guard lock(mutex_);
    const int number = std::stoi(event.line);
    ++attempts_;
    Reply reply = script_ ? script_(number, event.task) : Reply::accepted();
    if (reply.kind == Reply::Kind::kAccepted) accepted_.push_back(number);
    return reply;
  }
  std::vector<int> accepted() const {
    const std::lock_guard lock(mutex_);
    return accepted_;
  }
  int attempts() const { return attempts_; }

 private:
  mutable std::mutex mutex_;
  Script script_;
  std::vector<int> accepted_;
  std::atomic<int> attempts_ = 0;
};

class ScriptedSink : public Sink {
 public:
  explicit ScriptedSink(Receiver& receiver) : receiver_(receiver) {}
  std::vector<Reply> send(EventBatch events, const CancelToken& /*cancel*/) override {
    std::vector<Reply> replies;
    for (const Event* event : events) {
      replies.push_back(receiver_.receive(*event));
      if (replies.back().needs_retry()) break;
    }
    return replies;
  }

 private:
  Receiver& receiver_;
};

std::vector<int> numbers(int from, int to) {
  std::vector<int> all(static_cast<std::size_t>(to - from));
  std::iota(all.begin(), all.end(), from);
  return all;
}

class DeliveryTest : public DeliveryFixture {
 protected:
  void start(QueueLimits limits = {}) {
    delivery_.reset();
    const DeliverySettings settings{.limits = limits,
                                    .first_retry = std::chrono::milliseconds(1),
                                    .longest_retry = std::chrono::milliseconds(5),
                                    .drain = drain_};
    delivery_ = std::make_unique<Delivery>(std::make_unique<ScriptedSink>(receiver_), path("spool"), settings, health_);
  }
  void push(int from, int to, const std::string& task = "door") {
    for (int i = from; i < to; ++i)
      delivery_->queue().push({.task = task, .source = "cam1", .line = std::to_string(i) + std::string(100, ' ')}, ++sequence_);
  }
  bool secures() {
    return eventually([&] { return !delivery_->queue().first_unsecured(); });
  }
  bool drains() {
    return eventually([&] { return delivery_->queue().size() == 0; });
  }
  bool shows(const std::string& error) {
    return eventually([&] { return health_.status().error.find(error) != std::string::npos; });
  }
  void spool_and_stop(int count) {
    receiver_.go_down();
    start();
    push(0, count);
    delivery_.reset();
  }

  Receiver receiver_;
  SinkHealth health_{"receiver", "post"};
  std::unique_ptr<Delivery> delivery_;
  std::uint64_t sequence_ = 0;
  std::chrono::milliseconds drain_ = DeliverySettings().drain;
};

TEST_F(DeliveryTest, ABacklogIsSecuredAndSurvivesARestart) {
  receiver_.go_down();
  start();
  push(0, 3'000);
  ASSERT_TRUE(secures());
  EXPECT_EQ(delivery_->queue().size(), 3'000U);
  EXPECT_EQ(std::filesystem::status(path("spool")).permissions(),
            std::filesystem::perms::owner_read | std::filesystem::perms::owner_write);
  ASSERT_TRUE(shows("down"));
  EXPECT_THAT(health_.take_news(false), ElementsAre("down; queuing events and retrying"));
  push(3'000, 3'010);
  start();
  push(3'010, 3'020);
  receiver_.come_up();
  ASSERT_TRUE(drains());
  delivery_.reset();
  EXPECT_EQ(receiver_.accepted(), numbers(0, 3'020));
  EXPECT_EQ(health_.status(), (SinkStatus{.name = "receiver", .kind = "post", .delivered = 3'020, .last_error = "down"}));
  EXPECT_THAT(health_.take_news(false), ElementsAre(HasSubstr("has resumed")));
  EXPECT_THAT(files_named("spool"), IsEmpty());
}

TEST_F(DeliveryTest, SpooledEventsStayUndelivered) {
  spool_and_stop(5);
  start();
  push(5, 2'000);
  ASSERT_TRUE(secures());
  EXPECT_EQ(delivery_->queue().first_undelivered("door"), 0U) << "those of the earlier queue come first";
  // The last two are behind the part of the spool that was read ahead.
  for (const int accepted : {5, 100, 1'300, 1'999}) {
    receiver_.reply_with(
        [=](int number, const std::string&) { return number < accepted ? Reply::accepted() : Reply::retry("down"); });
    ASSERT_TRUE(eventually([&] { return delivery_->queue().size() == static_cast<std::uint64_t>(2'000 - accepted); }));
    EXPECT_EQ(delivery_->queue().first_undelivered("door"), accepted + 1);
  }
  receiver_.come_up();
  ASSERT_TRUE(drains());
  EXPECT_FALSE(delivery_->queue().first_undelivered("door"));
}

TEST_F(DeliveryTest, RandomOutagesAndRestartsKeepEveryEventAndItsOrder) {
  std::mt19937 random(2018);
  int count = 0;
  start();
  for (int round = 0; round < 30; ++round) {
    const int burst = static_cast<int>(random() % 700);
    push(count, count + burst);
    count += burst;
    // Accepts up to some event, which may be anywhere in the backlog.
    const int limit = static_cast<int>(random() % static_cast<unsigned>(count + 300));
    receiver_.reply_with(
        [limit](int number, const std::string&) { return number < limit ? Reply::accepted() : Reply::retry("down"); });
    const auto choice = random() % 6;
    if (choice == 0) start();
    if (choice == 1) {
      ASSERT_TRUE(secures());
    }
  }
  receiver_.come_up();
  ASSERT_TRUE(drains());
  EXPECT_EQ(receiver_.accepted(), numbers(0, count));
}

TEST_F(DeliveryTest, ASourceThatWaitsLosesNothingAndLargeEventsStayOnTheDisk) {
  receiver_.go_down();
  start({.memory_bytes = 40'000, .loaded_bytes = 2'000});
  for (int i = 0; i < 100; ++i) {
    ASSERT_TRUE(eventually([&] { return !delivery_->queue().is_nearly_full(false); }));
    push(i, i + 1);
  }
  ASSERT_TRUE(secures());
  receiver_.come_up();
  ASSERT_TRUE(drains());
  EXPECT_EQ(receiver_.accepted(), numbers(0, 100));
  EXPECT_EQ(health_.status().lost, 0U);
}

TEST_F(DeliveryTest, AFullDiskStopsNothingAndRepeatsNothing) {
  spool_and_stop(1'500);
  const FullDisk full(1);
  start();
  push(1'500, 1'600);
  ASSERT_TRUE(shows("cannot be read or written"));
  EXPECT_EQ(delivery_->queue().first_unsecured(), 1'501U) << "what is only in memory must not be acknowledged";
  receiver_.come_up();
  ASSERT_TRUE(drains());
  EXPECT_TRUE(eventually([&] { return health_.status().error.empty(); }));
  EXPECT_EQ(receiver_.accepted(), numbers(0, 1'600));
  EXPECT_EQ(health_.status().lost, 0U);
}

TEST_F(DeliveryTest, WhatANodeStillHasIsNeitherAcknowledgedNorLostAtShutdown) {
  receiver_.go_down();
  const FullDisk full(1);
  start();
  delivery_->queue().push({.task = "door", .line = "0", .has_upstream_copy = true}, 1);
  push(1, 3);
  delivery_->close();
  EXPECT_EQ(delivery_->queue().first_unsecured(), 1U);
  EXPECT_EQ(health_.status().lost, 2U);
}

TEST_F(DeliveryTest, WithoutSinkAndDiskEveryLossIsCounted) {
  receiver_.go_down();
  const FullDisk full(1);
  start({.memory_bytes = 100'000});
  push(0, 1'000);
  EXPECT_GT(health_.status().lost, 0U);
  EXPECT_EQ(health_.status().lost + delivery_->queue().size(), 1'000U);
  delivery_->close();
  EXPECT_EQ(health_.status().lost, 1'000U);
  EXPECT_THAT(health_.status().last_error, HasSubstr("the spool could not be written"));
  EXPECT_TRUE(delivery_->queue().first_unsecured());
}

TEST_F(DeliveryTest, ALockedSpoolIsDeliveredOnceItIsFree) {
  spool_and_stop(10);
  receiver_.come_up();
  {
    const auto holder = Spool::open(path("spool"), "");
    ASSERT_TRUE(holder);
    start();
    EXPECT_TRUE(shows("in use by another process"));
    push(10, 20);
    ASSERT_TRUE(drains());
    EXPECT_EQ(receiver_.accepted(), numbers(10, 20));
  }
  ASSERT_TRUE(eventually([&] { return receiver_.accepted().size() == 20; }));
  EXPECT_EQ(receiver_.accepted().back(), 9);
}

TEST_F(DeliveryTest, ADamagedPageCostsOnlyItsEvents) {
  spool_and_stop(2'000);
  std::fstream(path("spool"), std::ios::in | std::ios::out).seekp(std::streamoff{30} * 4'096) << std::string(4'096, '\0');
  start();
  receiver_.come_up();
  ASSERT_TRUE(drains());
  const std::vector<int> accepted = receiver_.accepted();
  EXPECT_TRUE(std::is_sorted(accepted.begin(), accepted.end()));
  EXPECT_GT(accepted.size(), 1'950U);
  EXPECT_LT(accepted.size(), 2'000U);
  EXPECT_EQ(accepted.size() + health_.status().lost, 2'000U);
  EXPECT_THAT(health_.take_news(true), Contains(HasSubstr(path("spool.damaged"))));
}

TEST_F(DeliveryTest, AnUnreadableSpoolIsSetAside) {
  spool_and_stop(100);
  std::filesystem::resize_file(path("spool"), 50);
  receiver_.come_up();
  start();
  push(100, 101);
  ASSERT_TRUE(drains());
  EXPECT_THAT(receiver_.accepted(), ElementsAre(100));
  EXPECT_GT(health_.status().lost, 0U);
  EXPECT_EQ(slurp("spool.damaged").size(), 50U);
}

TEST_F(DeliveryTest, ADeletedSpoolIsWrittenAgain) {
  spool_and_stop(2'000);
  start();
  std::filesystem::remove(path("spool"));
  ASSERT_TRUE(eventually([&] { return std::filesystem::exists(path("spool")); }));
  start();
  receiver_.come_up();
  ASSERT_TRUE(drains());
  EXPECT_EQ(receiver_.accepted(), numbers(0, 2'000));
}

TEST_F(DeliveryTest, EventsThatAlwaysFailAreSkipped) {
  receiver_.reply_with([](int number, const std::string&) {
    if (number == 1) return Reply::rejected("malformed");
    return number >= 3 && number < 13 ? Reply::suspect("status 500") : Reply::accepted();
  });
  start();
  push(0, 15);
  ASSERT_TRUE(drains());
  EXPECT_THAT(receiver_.accepted(), ElementsAre(0, 2, 13, 13, 14)) << "the first 13 is a probe";
  EXPECT_EQ(health_.status().delivered, 4U);
  EXPECT_EQ(health_.status().lost, 11U);
  EXPECT_THAT(health_.take_news(true), Contains("10 events for receiver lost: status 500"));
}

TEST_F(DeliveryTest, ADestinationThatRefusesEverythingLosesNothing) {
  receiver_.reply_with([](int, const std::string&) { return Reply::suspect("status 404"); });
  start();
  push(0, 20);
  ASSERT_TRUE(eventually([&] { return receiver_.attempts() > 200; }));
  receiver_.come_up();
  ASSERT_TRUE(drains());
  // A probe may have arrived first.
  const std::vector<int> accepted = receiver_.accepted();
  ASSERT_GE(accepted.size(), 20U);
  EXPECT_THAT(std::vector(accepted.end() - 20, accepted.end()), testing::ElementsAreArray(numbers(0, 20)));
}

TEST_F(DeliveryTest, AProbeThatOvertakesAnEventIsSentAgainAfterIt) {
  receiver_.reply_with([is_allowed = false](int number, const std::string&) mutable {
    is_allowed = is_allowed || number == 1;
    return is_allowed ? Reply::accepted() : Reply::suspect("status 403");
  });
  start();
  push(0, 3);
  ASSERT_TRUE(drains());
  EXPECT_THAT(receiver_.accepted(), ElementsAre(1, 0, 1, 2));
}

// Even numbers are the yard's, which the destination refuses, and odd ones the door's.
class RefusedTaskTest : public DeliveryTest {
 protected:
  RefusedTaskTest() {
    drain_ = std::chrono::milliseconds(20);
    receiver_.reply_with([this, oldest = 0, limit = 0](int number, const std::string& task) mutable {
      if (is_down_) return Reply::retry("down");
      if (task != "yard" || number < oldest) return Reply::accepted();
      // A change between the oldest event and its probes would let one of them overtake it.
      if (number == oldest) limit = yard_limit_;
      if (number >= limit) return Reply::suspect("status 403");
      oldest = number + 2;
      return Reply::accepted();
    });
  }
  void TearDown() override { delivery_.reset(); }
  void push_both(int from, int to) {
    for (int i = from; i < to; ++i) push(i, i + 1, i % 2 == 0 ? "yard" : "door");
  }
  bool keeps(std::uint64_t count) {
    return eventually([&] { return delivery_->queue().size() == count; }) && secures();
  }
  void expect_all_in_order(int count) {
    is_down_ = false;
    yard_limit_ = count;
    ASSERT_TRUE(drains());
    std::array<int, 2> next{0, 1};
    for (const int number : receiver_.accepted()) {
      int& expected = next.at(static_cast<std::size_t>(number % 2));
      // Delivery is at least once.
      ASSERT_LE(number, expected);
      if (number == expected) expected += 2;
    }
    EXPECT_THAT(next, ElementsAre(count, count + 1));
    EXPECT_EQ(health_.status().lost, 0U);
    EXPECT_TRUE(eventually([&] { return health_.status().error.empty(); }));
  }

  std::atomic<bool> is_down_ = false;
  std::atomic<int> yard_limit_ = 0;  // Lower numbers are accepted.
};

TEST_F(RefusedTaskTest, ItsEventsWaitWithoutDelayingTheOthers) {
  start();
  push_both(0, 4'000);
  ASSERT_TRUE(keeps(2'000));
  EXPECT_TRUE(shows("status 403"));
  EXPECT_EQ(delivery_->queue().backlog_of("yard"), 2'000U);
  EXPECT_EQ(delivery_->queue().first_undelivered("yard"), 1U);
  EXPECT_EQ(delivery_->queue().backlog_of("door"), 0U);
  EXPECT_FALSE(delivery_->queue().first_undelivered("door"));
  // The spool now begins with more refused events than one batch holds.
  start();
  push_both(4'000, 4'010);
  ASSERT_TRUE(keeps(2'005));
  expect_all_in_order(4'010);
  EXPECT_EQ(receiver_.accepted().size(), 4'010U);
}

TEST_F(RefusedTaskTest, ItsEventsSurviveTheDeletionOfTheSpool) {
  start();
  push_both(0, 4'000);
  ASSERT_TRUE(keeps(2'000));
  std::filesystem::remove(path("spool"));
  ASSERT_TRUE(eventually([&] { return std::filesystem::exists(path("spool")); }));
  start();
  expect_all_in_order(4'000);
  EXPECT_EQ(receiver_.accepted().size(), 4'000U);
}

TEST_F(RefusedTaskTest, ItsEventsWaitInMemoryWithoutASpool) {
  delivery_ = std::make_unique<Delivery>(std::make_unique<ScriptedSink>(receiver_), "", DeliverySettings(), health_);
  push_both(0, 2'000);
  ASSERT_TRUE(eventually([&] { return delivery_->queue().size() == 1'000; }));
  expect_all_in_order(2'000);
}

TEST_F(RefusedTaskTest, RandomRefusalsOutagesAndRestartsKeepEachTasksOrder) {
  std::mt19937 random(2027);
  start();
  int pushed = 0;
  for (int round = 0; round < 20; ++round) {
    is_down_ = random() % 4 == 0;
    yard_limit_ = static_cast<int>(random() % static_cast<unsigned>(pushed + 1));
    if (random() % 4 == 0) start();
    if (random() % 4 == 0) {
      ASSERT_TRUE(secures());
    }
    const int count = 2 * static_cast<int>(random() % 400);
    push_both(pushed, pushed + count);
    pushed += count;
  }
  expect_all_in_order(pushed);
}

TEST_F(DeliveryTest, AnExceptionInASinkEndsNothing) {
  receiver_.reply_with([thrown = false](int, const std::string&) mutable {
    if (!std::exchange(thrown, true)) throw std::bad_alloc();
    return Reply::accepted();
  });
  start();
  push(0, 3);
  ASSERT_TRUE(drains());
  EXPECT_EQ(receiver_.accepted(), numbers(0, 3));
  EXPECT_THAT(health_.status().last_error, HasSubstr("internal error"));
}

}  // namespace
}  // namespace tideline::answers
