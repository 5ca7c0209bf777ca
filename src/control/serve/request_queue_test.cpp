#include "control/serve/request_queue.h"

#include <thread>
#include <vector>

#include <gtest/gtest.h>

namespace tideline::serve {
namespace {

constexpr SteadyTime kNever = SteadyTime::max();

TEST(RequestQueue, ServesInOrderAndRefusesWhenFull) {
  RequestQueue queue({.running = 1, .waiting = 3});
  RequestQueue::Slot first = queue.enter(kNever).value();
  std::vector<std::size_t> order;
  {
    std::vector<std::jthread> clients;
    for (std::size_t i = 0; i < 3; ++i) {
      clients.emplace_back([&, i] {
        if (const auto slot = queue.enter(kNever)) order.push_back(i);
      });
      while (queue.load().waiting <= i) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    EXPECT_EQ(queue.enter(kNever).error().code, ErrorCode::kOverloaded);
    first.reset();
  }
  EXPECT_EQ(order, (std::vector<std::size_t>{0, 1, 2}));
  EXPECT_EQ(queue.load().running, 0U);
}

TEST(RequestQueue, ATimeoutLeavesNothingBehind) {
  RequestQueue queue({.running = 1, .waiting = 1});
  RequestQueue::Slot first = queue.enter(kNever).value();
  EXPECT_EQ(queue.enter(std::chrono::steady_clock::now()).error().code, ErrorCode::kDeadlineExceeded);
  EXPECT_EQ(queue.load().waiting, 0U);
  first.reset();
  EXPECT_TRUE(queue.enter(std::chrono::steady_clock::now()));
}

}  // namespace
}  // namespace tideline::serve
