// The real binary, as a person or a script starts it, in a folder of the test's own.
#pragma once

#include <arpa/inet.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace tideline::e2e {

// For `local run`, which starts the nodes itself.
inline constexpr const char* kThreeNodes = R"(nodes:
  - {name: camera, tier: device, address: "127.0.0.1:1"}
  - {name: gateway, tier: edge, address: "127.0.0.1:2"}
  - {name: server, tier: cloud, address: "127.0.0.1:3"}
links:
  - {from: camera, to: gateway, bandwidth: 100Mbit/s, rtt: 1ms}
  - {from: gateway, to: server, bandwidth: 100Mbit/s, rtt: 1ms}
)";

struct Outcome {
  int exit_code = -1;
  std::string out;
  std::string err;
  nlohmann::json json() const { return nlohmann::json::parse(out, nullptr, false); }
};

// Of this machine; free when it was asked for.
inline int free_port() {
  const int socket = ::socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof(address);
  const bool is_bound = ::bind(socket, reinterpret_cast<const sockaddr*>(&address), size) == 0 &&
                        ::getsockname(socket, reinterpret_cast<sockaddr*>(&address), &size) == 0;
  ::close(socket);
  return is_bound ? ntohs(address.sin_port) : 0;
}

class CommandLine : public testing::Test {
 protected:
  void SetUp() override {
    const char* binary = std::getenv("TIDELINE_BINARY");
    const char* source = std::getenv("TIDELINE_SOURCE_DIR");
    ASSERT_NE(binary, nullptr) << "run by ctest";
    ASSERT_NE(source, nullptr) << "run by ctest";
    binary_ = binary;
    source_ = source;
    std::string name = (std::filesystem::temp_directory_path() / "tideline-cli-XXXXXX").string();
    ASSERT_NE(::mkdtemp(name.data()), nullptr);
    folder_ = name;
  }
  void TearDown() override {
    std::error_code ignored;
    std::filesystem::remove_all(folder_, ignored);
  }

  std::string path(const std::string& name) const { return (folder_ / name).string(); }
  std::string write(const std::string& name, const std::string& text) const {
    std::ofstream(folder_ / name, std::ios::binary) << text;
    return path(name);
  }
  static std::string slurp(const std::filesystem::path& file) {
    std::ifstream stream(file, std::ios::binary);
    return {std::istreambuf_iterator<char>(stream), {}};
  }

  // `arguments` as a shell reads them; `before` may pipe something in.
  Outcome run(const std::string& arguments, const std::string& before = "") const {
    const std::string command =
        before + "'" + binary_ + "' " + arguments + " >'" + path("stdout") + "' 2>'" + path("stderr") + "'";
    const int status = std::system(command.c_str());
    return {WIFEXITED(status) ? WEXITSTATUS(status) : -1, slurp(folder_ / "stdout"), slurp(folder_ / "stderr")};
  }

  // The text of a page that --report wrote, by a strict parser; what is wrong with the page where it does not stand by itself.
  std::string text_of_page(const std::string& file) const {
    const std::string command =
        "python3 '" + source_ + "/tests/e2e/page_text.py' '" + file + "' >'" + path("page.txt") + "' 2>&1";
    return std::system(command.c_str()) == 0 ? slurp(path("page.txt")) : "no page: " + slurp(path("page.txt"));
  }

  // lenet5.onnx and its profile, digits.profile.json.
  void make_digits(const std::string& profile_time) const {
    ASSERT_EQ(run("zoo lenet5 -o " + path("lenet5.onnx")).exit_code, 0);
    const std::string profile = " --codecs none --out " + path("digits.profile.json");
    ASSERT_EQ(run("profile " + path("lenet5.onnx") + " --time " + profile_time + profile).exit_code, 0);
  }

  // Started and not waited for.
  pid_t start(const std::vector<std::string>& arguments) const {
    const pid_t child = ::fork();
    if (child != 0) return child;
    std::vector<char*> words{const_cast<char*>(binary_.c_str())};
    for (const std::string& argument : arguments) words.push_back(const_cast<char*>(argument.c_str()));
    words.push_back(nullptr);
    const int out = ::open(path("stdout").c_str(), O_WRONLY | O_CREAT | O_TRUNC, 0600);
    const int err = ::open(path("stderr").c_str(), O_WRONLY | O_CREAT | O_TRUNC, 0600);
    ::dup2(out, STDOUT_FILENO);
    ::dup2(err, STDERR_FILENO);
    ::execv(words[0], words.data());
    ::_exit(127);
  }
  Outcome wait_for(pid_t child) const {
    int status = 0;
    ::waitpid(child, &status, 0);
    return {WIFEXITED(status) ? WEXITSTATUS(status) : -1, slurp(folder_ / "stdout"), slurp(folder_ / "stderr")};
  }
  // The processes that `parent` has started, in the order of their ids.
  static std::vector<pid_t> children_of(pid_t parent) {
    std::vector<pid_t> found;
    for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
      const std::string name = entry.path().filename();
      if (name.find_first_not_of("0123456789") != std::string::npos) continue;
      const std::string stat = slurp(entry.path() / "stat");
      // "PID (name) STATE PARENT ...", where the name may hold anything.
      const std::size_t after_name = stat.rfind(')');
      if (after_name != std::string::npos && std::atoi(stat.c_str() + after_name + 4) == parent) found.push_back(std::stoi(name));
    }
    // In the order of their start. Process ids wrap around, so those below the parent's came last.
    std::ranges::sort(found, {}, [parent](pid_t child) { return std::pair(child < parent, child); });
    return found;
  }
  // False when it does not come true in half a minute.
  static bool eventually(const std::function<bool()>& condition) {
    for (int tries = 0; tries < 3000; ++tries) {
      if (condition()) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return false;
  }

  std::string binary_;
  std::string source_;
  std::filesystem::path folder_;
};

}  // namespace tideline::e2e
