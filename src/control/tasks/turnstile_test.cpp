#include "control/tasks/turnstile.h"

#include <future>
#include <thread>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace tideline::fleet {
namespace {

TEST(Turnstile, WorkThatEndsInReversePassesInOrderAndAFailureHoldsUpNothing) {
  constexpr int kRequests = 6, kFailing = 2;
  Turnstile turnstile;
  std::vector<int> published;
  std::vector<std::promise<void>> has_ticket(kRequests), may_end(kRequests), has_ended(kRequests);
  {
    std::vector<std::jthread> threads;
    for (int n = 0; n < kRequests; ++n) {
      threads.emplace_back([&, n] {
        const auto ticket = turnstile.take();
        has_ticket[n].set_value();
        may_end[n].get_future().wait();
        has_ended[n].set_value();
        if (n == kFailing) return;
        ticket.wait();
        published.push_back(n);
      });
      has_ticket[n].get_future().wait();
    }
    for (int n = kRequests - 1; n >= 0; --n) {
      may_end[n].set_value();
      has_ended[n].get_future().wait();
    }
  }
  EXPECT_THAT(published, testing::ElementsAre(0, 1, 3, 4, 5));
}

}  // namespace
}  // namespace tideline::fleet
