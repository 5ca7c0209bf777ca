#include "control/serve/request_queue.h"

#include <thread>
#include <vector>

#include <gtest/gtest.h>

namespace tideline::serve {
namespace {

TEST(RequestQueue, ServesInOrderAndRefusesWhenFull) {
  RequestQueue queue({.running = 1, .waiting = 3}, Millis::max());
  auto first = queue.enter().value();
  std::vector<std::size_t> order;
  {
    std::vector<std::jthread> clients;
    for (std::size_t i = 0; i < 3; ++i) {
      EXPECT_TRUE(queue.check_room());
      clients.emplace_back([&, i] {
        if (const auto slot = queue.enter()) order.push_back(i);
      });
      while (queue.load().waiting <= i) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    EXPECT_EQ(queue.check_room().error().code, ErrorCode::kOverloaded);
    EXPECT_EQ(queue.enter().error().code, ErrorCode::kOverloaded);
    first.reset();
  }
  EXPECT_EQ(order, (std::vector<std::size_t>{0, 1, 2}));
  EXPECT_EQ(queue.load().running, 0U);
}

TEST(RequestQueue, ARouteThatCannotBeOnTimeTakesOnlyWhatItHasRoomFor) {
  constexpr Millis kLimit = std::chrono::hours(1);
  RequestQueue queue({.running = 8, .waiting = 8}, kLimit);
  queue.expect(2 * kLimit, 2 * kLimit);
  auto first = queue.enter().value();
  EXPECT_EQ(queue.check_room().error().code, ErrorCode::kDeadlineExceeded);
  EXPECT_EQ(queue.enter().error().code, ErrorCode::kDeadlineExceeded);
  first.reset();
  EXPECT_TRUE(queue.enter());
}

TEST(RequestQueue, AWaitEndsWithoutAnyEvent) {
  for (const std::size_t workers : {1U, 8U}) {
    RequestQueue queue({.running = workers, .waiting = 8}, Millis(100));
    queue.expect(Millis(50), Millis(50));
    const auto first = queue.enter().value();
    const auto second = queue.enter();
    // With room, the host's speed decides whether it is still on time.
    if (workers == 1) EXPECT_EQ(second.error().code, ErrorCode::kDeadlineExceeded);
    EXPECT_EQ(queue.load().waiting, 0U);
  }
}

}  // namespace
}  // namespace tideline::serve
