// `tideline zoo` as people and scripts call it: what is on standard output, what is written, and the exit codes.
#include <cstdlib>
#include <filesystem>
#include <string>

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "command_line.h"

namespace tideline::e2e {
namespace {

class ZooCommand : public CommandLine {};

TEST_F(ZooCommand, ListsEveryNetworkWithItsCounts) {
  const Outcome answer = run("zoo --list --json");
  ASSERT_EQ(answer.exit_code, 0) << answer.err;
  const auto json = answer.json();
  ASSERT_TRUE(json.is_object()) << answer.out;
  EXPECT_EQ(json["networks"].size(), 26u);
  for (const auto& network : json["networks"])
    if (network["name"] == "squeezenet") {
      EXPECT_EQ(network["parameters"], 1'248'424);
    }
  EXPECT_NE(run("zoo --list").out.find("60965224"), std::string::npos);
}

// examples/models/NAME.yaml of every network: it is right, its pixels are the network's, and a photograph goes through the
// network (what `inspect` runs once, with every block in between). The four whose files or work are large only with
// TIDELINE_TEST_LARGE=1.
TEST_F(ZooCommand, EveryNetworkHasItsInputAsAnExample) {
  const char* third_party = std::getenv("TIDELINE_THIRD_PARTY");
  ASSERT_NE(third_party, nullptr);
  const bool tries_large = std::getenv("TIDELINE_TEST_LARGE") != nullptr;
  const std::string file = path("model.onnx");
  const auto networks = run("zoo --list --json").json()["networks"];
  ASSERT_EQ(networks.size(), 26u);
  for (const auto& network : networks) {
    const std::string name = network["name"];
    // Each of their cameras has an input of its own (together_cli_test.cpp).
    if (name.starts_with("ddnn")) continue;
    // These take features, and need no model.yaml (tests/speech_language).
    if (name == "kaldi-dnn" || name.starts_with("senna")) continue;
    SCOPED_TRACE(name);
    const std::string config = fmt::format("{}/examples/models/{}.yaml", source_, name);
    const Outcome valid = run("config validate " + config);
    EXPECT_EQ(valid.exit_code, 0) << valid.err;
    const bool is_large = name == "alexnet" || name.starts_with("vgg") || name == "yolov2";
    if (is_large && !tries_large) continue;
    ASSERT_EQ(run(fmt::format("zoo {} -o {}", name, file)).exit_code, 0);
    if (name == "ds-cnn") {  // it hears
      EXPECT_EQ(run(fmt::format("inspect {} --config {}", file, config)).exit_code, 0);
      continue;
    }
    const Outcome seen =
        run(fmt::format("inspect {} --config {} --input {}/photos/flower.jpg --quiet -o json", file, config, third_party));
    ASSERT_EQ(seen.exit_code, 0) << seen.err;
    const auto json = seen.json();
    // Three steps of the input, then the network.
    const auto& tensors = json["cuts"][3]["tensors"];
    ASSERT_EQ(tensors.size(), 1u) << seen.out.substr(0, 400);
    EXPECT_EQ(tensors[0]["shape"], network["input_shape"]) << tensors.dump();
  }
}

TEST_F(ZooCommand, WritesTheSameFileForTheSameSeed) {
  const auto hash_of = [&](const std::string& file, int seed) {
    const Outcome answer = run(fmt::format("zoo lenet5 -o {} --seed {} --json", path(file), seed));
    EXPECT_EQ(answer.exit_code, 0) << answer.err;
    const auto json = answer.json();
    EXPECT_EQ(json.value("bytes", std::uintmax_t{0}), std::filesystem::file_size(path(file)));
    return json.value("sha256", std::string());
  };
  const std::string first = hash_of("a.onnx", 3);
  EXPECT_EQ(first.size(), 64u);
  EXPECT_EQ(hash_of("b.onnx", 3), first);
  EXPECT_NE(hash_of("c.onnx", 4), first);
}

TEST_F(ZooCommand, MistakesAreAnsweredInOneSentence) {
  const Outcome near = run("zoo resnet5");
  EXPECT_EQ(near.exit_code, 3);
  EXPECT_NE(near.err.find("did you mean 'resnet50'"), std::string::npos) << near.err;
  EXPECT_EQ(run("zoo").exit_code, 3);
  EXPECT_EQ(run("zoo lenet5 -o /no/such/folder/x.onnx").exit_code, 3);
  EXPECT_EQ(run("zoo lenet5 --seed soon").exit_code, 2);
  EXPECT_EQ(run("zoo resnet50 --weights w.safetensors --seed 2").exit_code, 2);
  const Outcome no_weights = run("zoo resnet50 --weights /proc/self/comm");
  EXPECT_EQ(no_weights.exit_code, 3);
  EXPECT_NE(no_weights.err.find("damaged file"), std::string::npos) << no_weights.err;
}

}  // namespace
}  // namespace tideline::e2e
