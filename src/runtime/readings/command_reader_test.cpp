#include "runtime/readings/command_reader.h"

#include <fstream>
#include <future>
#include <vector>

#include <gtest/gtest.h>

#include "core/platform/temp_folder.h"

namespace tideline {
namespace {

// Takes so long for each piece, and then lets the command go on.
struct TimingListener final : CommandReader::Listener {
  TimingListener(Nanos own_delay, std::string own_flag) : delay(own_delay), flag(std::move(own_flag)) {}
  void on_output(std::string_view /*piece*/, std::string_view /*head*/, bool /*is_line_start*/, SteadyTime written) override {
    times.push_back(written);
    std::this_thread::sleep_for(delay);
    const std::ofstream created(flag);
  }
  void on_end(const std::string& /*why*/, bool /*is_success*/) override { ended.set_value(); }

  Nanos delay;
  std::string flag;
  std::vector<SteadyTime> times;
  std::promise<void> ended;
};

TEST(CommandReader, AListenerThatBlocksMakesNoPauseForAnother) {
  const auto folder = TempFolder::make("command").value();
  const std::string flag = folder.path() + "/flag";
  TimingListener slow(std::chrono::milliseconds(100), flag), quick(Nanos(0), flag);
  CommandReader reader("echo 1; until [ -e '" + flag + "' ]; do sleep 0.01; done; echo 2", false);
  reader.listeners().add(slow);
  reader.listeners().add(quick);
  const SteadyTime began = std::chrono::steady_clock::now();
  ASSERT_TRUE(reader.start());
  quick.ended.get_future().wait();
  ASSERT_EQ(quick.times.size(), 2U);
  EXPECT_EQ(quick.times, slow.times);
  EXPECT_LE(quick.times[1] - quick.times[0], std::chrono::steady_clock::now() - began - 2 * slow.delay);
}

}  // namespace
}  // namespace tideline
