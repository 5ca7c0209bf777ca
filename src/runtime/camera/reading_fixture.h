// What the tests that read cameras share: the servers of tests/cameras, and ways to wait for a camera.
#pragma once

#include <cstdlib>
#include <memory>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <turbojpeg.h>

#include "core/platform/process.h"
#include "runtime/camera/camera.h"

namespace tideline::camera::reading {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::Not;

inline SteadyTime soon() { return std::chrono::steady_clock::now() + 60s; }

inline std::string source(const std::string& path) {
  const char* root = std::getenv("TIDELINE_SOURCE_DIR");
  return (root != nullptr ? root : ".") + ("/" + path);
}

// A server of tests/cameras; ends with it.
class Server {
 public:
  Server(const std::string& program, std::vector<std::string> options) {
    options.insert(options.begin(), source("tests/cameras/" + program));
    options.insert(options.end(), {"--seconds", "120"});
    auto started = Process::start({.words = std::move(options), .pipe_output = true});
    if (!started) throw std::runtime_error(started.error().message);
    process_ = std::make_unique<Process>(std::move(*started));
    const auto line = process_->read_line(soon(), {});
    if (!line) throw std::runtime_error("no address: " + line.error().message);
    address = *line;
  }
  std::string port() const { return address.substr(address.rfind(':') + 1, address.substr(address.rfind(':')).find('/') - 1); }
  std::string with(const std::string& credentials) const {
    return address.substr(0, address.find("//") + 2) + credentials + "@" + address.substr(address.find("//") + 2);
  }
  // The next line that it prints.
  std::string next_line() {
    const auto line = process_->read_line(soon(), {});
    return line ? *line : line.error().message;
  }
  void kill() { process_->end(0ms); }

  std::string address;

 private:
  std::unique_ptr<Process> process_;
};

inline std::string photo() { return std::string(std::getenv("TIDELINE_THIRD_PARTY")) + "/photos/flower.jpg"; }

inline std::unique_ptr<Camera> open(CameraSettings settings) {
  auto camera = Camera::open(std::move(settings));
  if (!camera) throw std::runtime_error(camera.error().message);
  return std::move(*camera);
}

// Width x height of a picture that can be decoded to its end.
inline std::string size_of(const Frame& frame) {
  const std::unique_ptr<void, int (*)(tjhandle)> decoder(tjInitDecompress(), tjDestroy);
  const auto* bytes = reinterpret_cast<const unsigned char*>(frame.bytes.data());
  int width = 0, height = 0, sampling = 0, colours = 0;
  if (tjDecompressHeader3(decoder.get(), bytes, frame.bytes.size(), &width, &height, &sampling, &colours) != 0) return "no JPEG";
  std::vector<unsigned char> pixels(static_cast<std::size_t>(width * height * 3));
  if (tjDecompress2(decoder.get(), bytes, frame.bytes.size(), pixels.data(), width, 0, height, TJPF_RGB, TJFLAG_STOPONWARNING) !=
      0)
    return tjGetErrorStr2(decoder.get());
  return fmt::format("{}x{}", width, height);
}

inline std::string next_size(Camera& camera) {
  const auto frame = camera.wait(soon(), {});
  return frame ? size_of(*frame) : "no frame: " + camera.state().trouble;
}

// What is told while nothing comes.
inline std::string trouble_of(const Camera& camera) {
  for (const SteadyTime end = soon(); std::chrono::steady_clock::now() < end; std::this_thread::sleep_for(20ms))
    if (const CameraState state = camera.state(); !state.trouble.empty()) return state.trouble;
  return "none";
}

inline std::string trouble_at(const std::string& address, std::chrono::milliseconds timeout = 10s) {
  return trouble_of(*open({.address = address, .timeout = timeout}));
}

// Waits until the camera's trouble contains `part`.
inline testing::AssertionResult reports(const Camera& camera, std::string_view part) {
  for (const SteadyTime end = soon(); std::chrono::steady_clock::now() < end; std::this_thread::sleep_for(10ms))
    if (camera.state().trouble.find(part) != std::string::npos) return testing::AssertionSuccess();
  return testing::AssertionFailure() << "expected '" << part << "', found '" << camera.state().trouble << "'";
}

inline void ffmpeg(std::vector<std::string> words) {
  words.insert(words.begin(), {"ffmpeg", "-nostdin", "-v", "error", "-y"});
  if (const auto made = run_program(words, soon()); !made) throw std::runtime_error(made.error().message);
}

}  // namespace tideline::camera::reading
