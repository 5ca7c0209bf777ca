// Goal: the values that a user gives are the ones that are used, by the probe too; what nobody gave is said; no name that ONNX
// allows keeps a value out or a file in. Method: models of several inputs built by hand, folders of .npy.
#include "models/load/inputs.h"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <fstream>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include "control/api/model_files.h"
#include "core/tensor/npy.h"
#include "models/load/load.h"
#include "models/load/unsplit.h"
#include "models/load/verdict.h"
#include "models/model/test_models.h"
#include "planning/choose/plan_inputs.h"

namespace tideline {
namespace {

using namespace test;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
namespace fs = std::filesystem;

class Inputs : public testing::Test {
 protected:
  void SetUp() override {
    std::string name = (fs::temp_directory_path() / "tideline_inputs_XXXXXX").string();
    ASSERT_NE(::mkdtemp(name.data()), nullptr);
    root_ = name;
  }
  void TearDown() override { fs::remove_all(root_); }

  std::string path(const std::string& name) const { return (root_ / name).string(); }
  template <typename T>
  std::string save(const std::string& name, DType dtype, const Dims& shape, std::vector<T> values) const {
    Tensor tensor{{"", dtype, shape}, Buffer::copy_of(std::as_bytes(std::span(values)))};
    fs::create_directories((root_ / name).parent_path());
    std::ofstream(root_ / name, std::ios::binary) << *write_npy(view(tensor));
    return path(name);
  }
  Result<LoadedModel> load(const onnx::ModelProto& model, ModelArguments arguments) const {
    return load_model_bytes(model.SerializeAsString(), "m.onnx", arguments, {});
  }
  static std::int64_t int64_of(const LoadedModel& loaded, const std::string& name) {
    std::int64_t value = -1;
    for (const Tensor& tensor : loaded.sample)
      if (tensor.spec.name == name) std::memcpy(&value, tensor.data.data(), sizeof value);
    return value;
  }

  fs::path root_;
};

// Only a rate of 16000 gives a shape that fits the rest, as in speech detectors: numbers from a seed do not even run.
onnx::ModelProto rate_guard() {
  onnx::ModelProto model = empty_model(17);
  add_input(model, "x", {1, 4});
  add_input(model, "sr", {}, onnx::TensorProto::INT64);
  add_weight(model, "w", {1, 4});
  auto* wanted = model.mutable_graph()->add_initializer();
  wanted->set_name("wanted");
  wanted->set_data_type(onnx::TensorProto::INT64);
  wanted->add_int64_data(16000);
  add_node(model, "Equal", {"sr", "wanted"}, {"is"});
  auto* branch = add_node(model, "If", {"is"}, {"f"});
  auto* then_body = add_body(branch, "then_branch");
  add_node(*then_body, "Identity", {"x"}, {"t"});
  add_value(then_body->add_output(), "t", {-1, -1});
  auto* else_body = add_body(branch, "else_branch");
  set_ints(add_node(*else_body, "Constant", {}, {"twice"}), "value_ints", {0});
  add_attribute(add_node(*else_body, "Concat", {"x", "x", "x"}, {"e"}), "axis", onnx::AttributeProto::INT)->set_i(1);
  add_value(else_body->add_output(), "e", {-1, -1});
  add_node(model, "Add", {"f", "w"}, {"y"});
  add_output(model, "y", {1, 4});
  return model;
}

TEST_F(Inputs, TheProbeRunsOnWhatWasGiven) {
  const auto blind = load(rate_guard(), {.cut_width = 2});
  ASSERT_FALSE(blind);
  EXPECT_THAT(blind.error().message, HasSubstr("synthetic values were used for x, sr"));
  save<float>("in/x.npy", DType::kFloat32, {1, 4}, {1, 2, 3, 4});
  save<std::int64_t>("in/sr.npy", DType::kInt64, {}, {16000});
  for (const ModelArguments& arguments :
       {ModelArguments{.cut_width = 2, .input = path("in")},
        ModelArguments{.cut_width = 2, .input = path("in/x.npy"), .values = {"sr=" + path("in/sr.npy")}},
        ModelArguments{.cut_width = 2, .values = {"x=" + path("in/x.npy"), "sr=" + path("in/sr.npy")}}}) {
    const auto loaded = load(rate_guard(), arguments);
    ASSERT_TRUE(loaded) << loaded.error().message;
    EXPECT_THAT(loaded->made_up_inputs, IsEmpty());
    EXPECT_EQ(int64_of(*loaded, "sr"), 16000);
  }
  const auto half = load(rate_guard(), {.cut_width = 2, .values = {"sr=" + path("in/sr.npy")}});
  ASSERT_TRUE(half) << half.error().message;
  EXPECT_THAT(half->made_up_inputs, ElementsAre("x"));
  // inspect does not need a sample, and takes the values all the same.
  const auto inspected = load(rate_guard(), {.cut_width = 2, .input = path("in"), .needs_sample = false});
  EXPECT_TRUE(inspected) << inspected.error().message;
}

TEST_F(Inputs, ASingleInputTakesAFileAFolderOfFilesOrItsOwn) {
  const onnx::ModelProto model = chain_model(2);
  save<float>("one.npy", DType::kFloat32, {1, 4}, {1, 2, 3, 4});
  save<float>("many/b.npy", DType::kFloat32, {1, 4}, {5, 6, 7, 8});
  save<float>("many/a.npy", DType::kFloat32, {1, 4}, {1, 2, 3, 4});
  const auto one = load(model, {.input = path("one.npy"), .needs_sample = false});
  ASSERT_TRUE(one) << one.error().message;
  EXPECT_THAT(one->made_up_inputs, IsEmpty());
  const auto many = load(model, {.input = path("many")});
  ASSERT_TRUE(many) << many.error().message;
  const auto files = input_files(*many, path("many"));
  ASSERT_TRUE(files);
  EXPECT_THAT(*files, ElementsAre(path("many/a.npy"), path("many/b.npy")));
  const auto second = read_input(*many, (*files)[1]);
  ASSERT_TRUE(second) << second.error().message;
  float value = 0;
  std::memcpy(&value, (*second)[0].data.data(), 4);
  EXPECT_EQ(value, 5);
  save<float>("many/x.npy", DType::kFloat32, {1, 4}, {9, 9, 9, 9});
  const auto own = load(model, {.input = path("many")});
  ASSERT_TRUE(own);
  EXPECT_THAT(*input_files(*own, path("many")), ElementsAre(path("many")));
  std::memcpy(&value, own->sample[0].data.data(), 4);
  EXPECT_EQ(value, 9);
}

// numpy.save of a list of numbers: float64, without the batch of one in front.
TEST_F(Inputs, AnArrayAsNumPySavesItIsTheModelsInput) {
  const onnx::ModelProto model = chain_model(2);
  save<double>("saved.npy", DType::kFloat64, {4}, {1, 2, 3, 0.5});
  const auto loaded = load(model, {.input = path("saved.npy")});
  ASSERT_TRUE(loaded) << loaded.error().message;
  EXPECT_EQ(loaded->sample[0].spec.dtype, DType::kFloat32);
  EXPECT_EQ(loaded->sample[0].spec.shape, (Dims{1, 4}));
  float last = 0;
  std::memcpy(&last, loaded->sample[0].data.data() + 12, 4);
  EXPECT_EQ(last, 0.5F);
  save<std::uint8_t>("bytes.npy", DType::kUint8, {1, 4}, {1, 2, 3, 4});
  const auto refused = load(model, {.input = path("bytes.npy")});
  ASSERT_FALSE(refused);
  EXPECT_NE(refused.error().message.find("x.astype('float32')"), std::string::npos) << refused.error().message;
  save<float>("more.npy", DType::kFloat32, {1, 1, 4, 1}, {1, 2, 3, 0.5F});
  const auto more = load(model, {.input = path("more.npy")});
  ASSERT_TRUE(more) << more.error().message;
  EXPECT_EQ(more->sample[0].spec.shape, (Dims{1, 4}));
  save<float>("turned.npy", DType::kFloat32, {4, 2}, std::vector<float>(8, 1));
  EXPECT_FALSE(load(model, {.input = path("turned.npy")}));
}

// People rename files, and hand in what other tools wrote.
TEST_F(Inputs, FilesAreKnownByWhatIsInThem) {
  const onnx::ModelProto model = chain_model(2);
  for (const char* name : {"ONE.NPY", "one", "one.bin"}) {
    save<float>(name, DType::kFloat32, {1, 4}, {1, 2, 3, 4});
    const auto loaded = load(model, {.input = path(name)});
    ASSERT_TRUE(loaded) << loaded.error().message;
    const auto values = read_input(*loaded, path(name));
    ASSERT_TRUE(values) << values.error().message;
    EXPECT_THAT(loaded->made_up_inputs, IsEmpty());
  }
  std::ofstream(root_ / "x.npz") << "PK\x03\x04 x.npy";
  std::ofstream(root_ / "x.csv") << "1,2,3,4\n";
  const auto archive = load(model, {.input = path("x.npz")});
  ASSERT_FALSE(archive);
  EXPECT_THAT(archive.error().message, HasSubstr("x.npz is not a .npy file but an archive of arrays (.npz): save each array"));
  const auto table = load(model, {.input = path("x.csv")});
  ASSERT_FALSE(table);
  EXPECT_THAT(table.error().message, HasSubstr("an image needs an input section"));
}

TEST_F(Inputs, SizesThatAreLeftOpenComeFromTheFile) {
  onnx::ModelProto model = empty_model();
  add_input(model, "x", {-1, 4});
  add_node(model, "Relu", {"x"}, {"y"});
  add_output(model, "y", {-1, 4});
  save<float>("x.npy", DType::kFloat32, {3, 4}, std::vector<float>(12, 1));
  const auto loaded = load(model, {.input = path("x.npy")});
  ASSERT_TRUE(loaded) << loaded.error().message;
  EXPECT_EQ(loaded->sample[0].spec.shape, (Dims{3, 4}));
  EXPECT_FALSE(load(model, {.shapes = {"x=2,4"}, .input = path("x.npy")}));
  save<float>("empty.npy", DType::kFloat32, {0, 4}, {});
  const auto empty = load(model, {.input = path("empty.npy")});
  ASSERT_TRUE(empty) << empty.error().message;
  EXPECT_EQ(empty->chain.cuts[0].bytes, 0u);
}

// Sentences as tokenizers write them: two arrays each, of the sentence's own length. The model asks for its own sizes, as exports
// with dynamic axes do.
onnx::ModelProto sentence_model() {
  onnx::ModelProto model = empty_model();
  add_input(model, "ids", {1, -1});
  add_input(model, "mask", {1, -1});
  add_node(model, "Mul", {"ids", "mask"}, {"kept"});
  add_node(model, "Shape", {"ids"}, {"sizes"});
  add_node(model, "Exp", {"kept"}, {"grown"});
  add_node(model, "Reshape", {"grown", "sizes"}, {"same"});
  add_node(model, "Relu", {"same"}, {"y"});
  add_output(model, "y", {1, -1});
  return model;
}

TEST_F(Inputs, RequestsOfOneRunMayDifferInTheSizesThatTheModelLeavesOpen) {
  const auto sentence = [&](const std::string& name, std::vector<float> ids) {
    const Dims shape{1, static_cast<std::int64_t>(ids.size())};
    save<float>("in/" + name + "/mask.npy", DType::kFloat32, shape, std::vector<float>(ids.size(), 1));
    save<float>("in/" + name + "/ids.npy", DType::kFloat32, shape, std::move(ids));
  };
  sentence("a", {1, 2, 3});
  sentence("b", {4, 3, 2, 1, 0});
  sentence("c", {7});
  save<float>("in/half/ids.npy", DType::kFloat32, {1, 2}, {1, 2});
  const ModelArguments arguments{.cut_width = 3, .input = path("in")};
  const auto loaded = load(sentence_model(), arguments);
  ASSERT_TRUE(loaded) << loaded.error().message;
  EXPECT_THAT(loaded->made_up_inputs, IsEmpty());

  std::vector<UnreadFile> unread;
  const auto requests = readable_files(*loaded, path("in"), unread, {});
  ASSERT_TRUE(requests) << requests.error().message;
  EXPECT_THAT(*requests, ElementsAre(path("in/a"), path("in/b"), path("in/c")));
  ASSERT_EQ(unread.size(), 1u);
  EXPECT_THAT(unread[0].why, HasSubstr("half has no mask.npy"));

  // Each is answered as in a run of its own.
  for (const std::string& request : *requests) {
    const auto inputs = read_input(*loaded, request);
    ASSERT_TRUE(inputs) << inputs.error().message;
    const auto whole = std::move(Unsplit::load(*loaded)->run(*inputs, {}).value());
    const auto alone = load(sentence_model(), {.input = request});
    ASSERT_TRUE(alone) << alone.error().message;
    const auto expected = std::move(Unsplit::load(*alone)->run(alone->sample, {}).value());
    EXPECT_EQ(whole[0].spec.shape, inputs->front().spec.shape);
    EXPECT_TRUE(std::ranges::equal(whole[0].data.span(), expected[0].data.span()));
  }

  // A node that measures the model is told what stays open, and a profile of one sentence is one of all.
  std::ofstream(root_ / "m.onnx", std::ios::binary) << sentence_model().SerializeAsString();
  const auto files = model_files({.model = path("m.onnx"), .cut_width = 3, .input = path("in")}, *loaded);
  ASSERT_TRUE(files) << files.error().message;
  EXPECT_THAT(files->question.shapes, ElementsAre("ids=1,?", "mask=1,?"));
  const auto there = load(sentence_model(), {.shapes = files->question.shapes,
                                             .cut_width = 3,
                                             .values = {"ids=" + path("in/b/ids.npy"), "mask=" + path("in/b/mask.npy")}});
  ASSERT_TRUE(there) << there.error().message;
  EXPECT_EQ(there->chain.sha256, loaded->chain.sha256);
}

TEST_F(Inputs, AFolderOfArraysOfSeveralSizesIsOneRun) {
  onnx::ModelProto model = empty_model();
  add_input(model, "x", {1, -1});
  add_node(model, "Relu", {"x"}, {"y"});
  add_output(model, "y", {1, -1});
  save<float>("in/one.npy", DType::kFloat32, {1, 3}, {1, 2, 3});
  save<float>("in/two.npy", DType::kFloat32, {2}, {1, 2});
  save<float>("in/wrong.npy", DType::kFloat32, {3, 2}, std::vector<float>(6, 1));
  const auto loaded = load(model, {.input = path("in")});
  ASSERT_TRUE(loaded) << loaded.error().message;
  std::vector<UnreadFile> unread;
  const auto requests = readable_files(*loaded, path("in"), unread, {});
  ASSERT_TRUE(requests) << requests.error().message;
  EXPECT_THAT(*requests, ElementsAre(path("in/one.npy"), path("in/two.npy")));
  EXPECT_EQ(unread.size(), 1u);
  EXPECT_EQ(read_input(*loaded, path("in/two.npy"))->front().spec.shape, (Dims{1, 2}));
}

TEST_F(Inputs, DefaultsGiveWayToWhatIsGiven) {
  onnx::ModelProto model = empty_model();
  add_input(model, "x");
  add_input(model, "scale");
  add_weight(model, "scale");
  add_node(model, "Mul", {"x", "scale"}, {"y"});
  add_output(model, "y");
  save<float>("in/x.npy", DType::kFloat32, {1, 4}, {1, 2, 3, 4});
  save<float>("in/scale.npy", DType::kFloat32, {1, 4}, {5, 5, 5, 5});
  const auto loaded = load(model, {.input = path("in")});
  ASSERT_TRUE(loaded) << loaded.error().message;
  EXPECT_THAT(loaded->made_up_inputs, IsEmpty());
  EXPECT_EQ(loaded->sample.size(), 1u);
  auto unsplit = Unsplit::load(*loaded);
  ASSERT_TRUE(unsplit);
  const auto answer = unsplit->run(loaded->sample, {});
  ASSERT_TRUE(answer);
  float value = 0;
  std::memcpy(&value, (*answer)[0].data.data() + 4, 4);
  EXPECT_EQ(value, 10);
  const auto untouched = load(model, {.input = path("in/x.npy")});
  ASSERT_TRUE(untouched);
  EXPECT_NE(untouched->model.sha256(), loaded->model.sha256());
}

TEST_F(Inputs, EveryNameHasAFile) {
  EXPECT_EQ(input_file_name("x"), "x.npy");
  EXPECT_EQ(input_file_name("model/input_a:0"), "model%2Finput_a:0.npy");
  EXPECT_EQ(input_file_name("../../etc/passwd"), "%2E.%2F..%2Fetc%2Fpasswd.npy");
  EXPECT_EQ(input_file_name("a\x1b%"), "a%1B%25.npy");
  const std::vector<std::string> names{"model/input_a:0", "b=c", ".hidden", "tab\there", "100%"};
  onnx::ModelProto model = empty_model();
  std::string last;
  for (const std::string& name : names) {
    add_input(model, name);
    const std::string sum = "sum of " + name;
    if (last.empty())
      add_node(model, "Relu", {name}, {sum});
    else
      add_node(model, "Add", {last, name}, {sum});
    last = sum;
  }
  add_output(model, last);
  ModelArguments by_name{.cut_width = 8};
  for (const std::string& name : names) {
    const std::string file = save<float>("in/" + input_file_name(name), DType::kFloat32, {1, 4}, {1, 1, 1, 1});
    by_name.values.push_back(name + "=" + file);
  }
  const auto folder = load(model, {.cut_width = 8, .input = path("in")});
  ASSERT_TRUE(folder) << folder.error().message;
  EXPECT_THAT(folder->made_up_inputs, IsEmpty());
  const auto named = load(model, by_name);
  ASSERT_TRUE(named) << named.error().message;
  EXPECT_THAT(named->made_up_inputs, IsEmpty());
  // Folders named like the parts of the name, as exporters write them.
  fs::remove(path("in/" + input_file_name(names[0])));
  save<float>("in/model/input_a:0.npy", DType::kFloat32, {1, 4}, {1, 1, 1, 1});
  EXPECT_TRUE(load(model, {.cut_width = 8, .input = path("in")}));
  // A name that leads out of the folder finds nothing there.
  save<float>("secret.npy", DType::kFloat32, {1, 4}, {1, 1, 1, 1});
  EXPECT_EQ(find_input_file(path("in"), "../secret"), "");
  EXPECT_EQ(find_input_file(path("in"), path("secret")), "");
}

TEST_F(Inputs, WhatCannotBeIsSaid) {
  const onnx::ModelProto model = rate_guard();
  const auto message = [&](const ModelArguments& arguments) {
    const auto loaded = load(model, arguments);
    EXPECT_FALSE(loaded);
    return loaded ? std::string() : loaded.error().message;
  };
  const std::string x = save<float>("x.npy", DType::kFloat32, {1, 4}, {1, 2, 3, 4});
  EXPECT_THAT(message({.values = {"z=" + x}}), HasSubstr("the inputs are: x, sr"));
  EXPECT_THAT(message({.values = {"x=" + x, "x=" + x}}), HasSubstr("twice"));
  EXPECT_THAT(message({.values = {"sr=" + x}}), HasSubstr("the model's input sr is int64[]"));
  EXPECT_THAT(message({.values = {"x=" + path("missing.npy")}}), HasSubstr("cannot open"));
  EXPECT_THAT(message({.input = x}), HasSubstr("has 2 inputs"));
  std::ofstream(path("photo.jpg")) << "\xff\xd8\xff";
  EXPECT_THAT(message({.input = path("photo.jpg")}), HasSubstr("input section"));
  fs::create_directories(path("half"));
  fs::copy_file(x, path("half/x.npy"));
  EXPECT_THAT(message({.input = path("half")}), HasSubstr("sr.npy"));
}

TEST_F(Inputs, AFolderIsReadAsItsOwnerSeesIt) {
  const auto model = load(chain_model(2), {});
  ASSERT_TRUE(model);
  fs::create_directories(path("f"));
  const auto put = [&](const std::string& name, const std::string& bytes) { std::ofstream(path("f/" + name)) << bytes; };
  for (const char* junk : {".DS_Store", "._b.jpg", "Thumbs.db", "desktop.ini"}) put(junk, "x");
  put("b.jpg", "\xff\xd8\xff");
  put("a", "\x89PNG\r\n\x1a\n");
  put("1.npy", "x");
  put("x.npy", "the model's own input");
  const auto files = [&](bool pictures) { return *stream_files(path("f"), model->model.graph(), pictures); };
  EXPECT_THAT(files(true).files, ElementsAre(path("f/a"), path("f/b.jpg")));
  EXPECT_THAT(files(true).note, HasSubstr("1 of 3 files was left out"));
  EXPECT_THAT(files(false).files, ElementsAre(path("f/1.npy")));
  EXPECT_THAT(files(false).note, HasSubstr("2 of 3 files"));
  fs::remove(path("f/1.npy"));
  EXPECT_THAT(files(true).note, "");
}

// Trained again: the times of the old weights are good, and it is said.
TEST_F(Inputs, AProfileOfOtherWeightsIsTakenWithANote) {
  const auto model = [&](float weight, const std::string& name) {
    onnx::ModelProto proto = empty_model();
    add_input(proto, name + "x");
    add_weight(proto, name + "w", {1, 4}, weight);
    add_node(proto, "Add", {name + "x", name + "w"}, {name + "a"});
    add_node(proto, "Relu", {name + "a"}, {name + "y"});
    add_output(proto, name + "y");
    return proto;
  };
  Cluster cluster;
  cluster.nodes = {{.name = "here", .tier = Tier::kDevice, .host = "127.0.0.1", .port = 1}};
  const auto write_model = [&](const std::string& file, const onnx::ModelProto& proto) {
    std::ofstream(path(file), std::ios::binary) << proto.SerializeAsString();
    return path(file);
  };
  PlanInputArguments arguments{
      .model = {.model = write_model("first.onnx", model(1, ""))}, .profile_out = path("p.json"), .profile_seconds = 0.1};
  ASSERT_TRUE(load_plan_inputs(cluster, arguments, nullptr, {}));
  const std::string again = write_model("again.onnx", model(2, "net/"));
  for (const bool loaded : {false, true}) {
    const PlanInputArguments reuse{.model = {.model = again}, .profiles = {path("p.json")}};
    const auto own = load_model(reuse.model, {});
    ASSERT_TRUE(own);
    const auto inputs = load_plan_inputs(cluster, reuse, loaded ? &*own : nullptr, {});
    ASSERT_TRUE(inputs) << inputs.error().message;
    EXPECT_THAT(inputs->notes, testing::Contains(HasSubstr("different weights")));
    EXPECT_THAT(inputs->made_up_inputs, ElementsAre("x"));
    EXPECT_EQ(inputs->profiles[0]->model_sha256, own->model.sha256());
    EXPECT_EQ(inputs->profiles[0]->chain_sha256, own->chain.sha256);
  }
  const PlanInputArguments other{.model = {.model = write_model("other.onnx", chain_model(3))}, .profiles = {path("p.json")}};
  const auto refused = load_plan_inputs(cluster, other, nullptr, {});
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error().message, HasSubstr("different models"));
}

TEST_F(Inputs, ADifferenceHasACause) {
  onnx::ModelProto random = empty_model(15);
  add_input(random, "x");
  add_node(random, "RandomNormalLike", {"x"}, {"noise"});
  add_node(random, "Add", {"x", "noise"}, {"y"});
  add_output(random, "y");
  const auto differing = [](const LoadedModel& loaded) {
    Verification verification{.done = true};
    verification.difference = {.is_identical = false, .absolute = 1, .relative = 1, .is_within_tolerance = false};
    for (const Tensor& input : loaded.sample) verification.culprit.push_back({input.spec, Buffer::copy_of(input.data.span())});
    return verification;
  };
  const auto noisy = load(random, {});
  ASSERT_TRUE(noisy) << noisy.error().message;
  Verification verification = differing(*noisy);
  EXPECT_FALSE(verification.holds());
  ASSERT_TRUE(find_cause(*noisy, {}, verification));
  EXPECT_THAT(verification.random_ops, ElementsAre("RandomNormalLike 'noise'"));
  EXPECT_TRUE(verification.holds());
  // A model that answers the same twice: then it is the split.
  const auto plain = load(chain_model(3), {});
  ASSERT_TRUE(plain);
  verification = differing(*plain);
  ASSERT_TRUE(find_cause(*plain, {}, verification));
  EXPECT_FALSE(verification.holds());
  EXPECT_TRUE(verification.engine_difference.is_within_tolerance);
}

}  // namespace
}  // namespace tideline
