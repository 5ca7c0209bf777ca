// What the tests of this folder share. Include only from tests.
#pragma once

#include <chrono>
#include <csignal>
#include <filesystem>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include <gmock/gmock.h>
#include <sys/resource.h>

#include "core/platform/files.h"
#include "core/platform/full_disk.h"
#include "core/platform/temp_folder.h"
#include "runtime/sinks/outlet.h"

namespace tideline::answers {

// False when it does not come true in a minute.
inline bool eventually(const std::function<bool()>& condition) {
  for (const auto until = std::chrono::steady_clock::now() + std::chrono::minutes(1); std::chrono::steady_clock::now() < until;
       std::this_thread::sleep_for(std::chrono::milliseconds(5)))
    if (condition()) return true;
  return false;
}

class DeliveryFixture : public testing::Test {
 protected:
  std::string path(const std::string& name) const { return folder_.path() + "/" + name; }
  std::string slurp(const std::string& name) const {
    const auto text = read_file(path(name), 100'000'000);
    return text ? *text : "";
  }
  std::vector<std::string> files_named(const std::string& prefix) const {
    std::vector<std::string> names = *list_files(folder_.path());
    std::erase_if(names, [&](const std::string& name) { return !name.starts_with(prefix); });
    return names;
  }
  // Ends the test's process if the outlet does not open.
  std::unique_ptr<Outlet> open(const std::vector<AnswerSink>& sinks, const OutletOptions& options = {}) const {
    return std::move(*Outlet::open(sinks, path("store"), options));
  }
  // Events whose lines are the numbers from `from` up to `to`.
  static void publish(Outlet& outlet, int from, int to, std::size_t sink = 0, const std::string& task = "door") {
    for (int i = from; i < to; ++i) outlet.publish(sink, {.task = task, .source = "cam1", .line = std::to_string(i)});
  }
  static std::string numbered_lines(int from, int to) {
    std::string lines;
    for (int i = from; i < to; ++i) lines += std::to_string(i) + "\n";
    return lines;
  }
  static SinkStatus status(const Outlet& outlet, std::size_t sink = 0) { return outlet.sink_statuses().at(sink); }
  static bool delivers(const Outlet& outlet, std::uint64_t count, std::size_t sink = 0) {
    return eventually([&] { return status(outlet, sink).delivered >= count; });
  }
  static bool reports(const Outlet& outlet, const std::string& error, std::size_t sink = 0) {
    return eventually([&] { return status(outlet, sink).error.find(error) != std::string::npos; });
  }

  const TempFolder folder_ = *TempFolder::make("tideline-delivery-test");
};

}  // namespace tideline::answers
