// The law on pictures: a model that reads its picture again behind a cut, or gives it back, answers what the whole model answers.
// Method: the reference is ONNX Runtime's own answer to the file as it is, in another process. The same model runs on three nodes
// with every cut and every pair of cuts, while memory is filled with a known byte when it is taken, given back, or idle in a
// node.
#include <cstring>
#include <filesystem>
#include <map>
#include <set>

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <malloc.h>
#include <onnxruntime_cxx_api.h>
#include <turbojpeg.h>
#include <unistd.h>

#include "core/platform/files.h"
#include "core/platform/process.h"
#include "core/tensor/npy.h"
#include "models/engine/test_models.h"
#include "models/input/input_steps.h"
#include "models/input/picture_batch.h"
#include "models/load/compare.h"
#include "models/load/inputs.h"
#include "models/load/load.h"
#include "models/load/unsplit.h"
#include "models/model/model_config.h"
#include "net/client/client.h"
#include "node/daemon/node.h"

namespace tideline::agree {
namespace {

using onnx::TensorProto;
using test::add_node;
using test::add_value;

constexpr int kWidth = 16;
constexpr int kHeight = 12;
constexpr std::byte kNobodys{0xa5};

std::string noise(std::uint32_t seed) {
  std::string pixels(std::size_t{3} * kWidth * kHeight, '\0');
  for (char& value : pixels) value = static_cast<char>((seed = seed * 1664525 + 1013904223) >> 24);
  const auto handle = tjInitCompress();
  unsigned char* bytes = nullptr;
  unsigned long size = 0;
  EXPECT_EQ(tjCompress2(handle, reinterpret_cast<const unsigned char*>(pixels.data()), kWidth, 0, kHeight, TJPF_RGB, &bytes,
                        &size, TJSAMP_444, 95, 0),
            0);
  std::string file(reinterpret_cast<char*>(bytes), size);
  tjFree(bytes);
  tjDestroy(handle);
  return file;
}

struct Case {
  std::string name;
  onnx::ModelProto model = test::empty_model();
  std::string yaml = "version: 1\ninput: {tensor: x, size: [16, 12], mean: [0.4, 0.5, 0.6], std: [0.2, 0.2, 0.2]}\n";
  std::string exit = {};

  explicit Case(std::string its_name, const std::vector<std::int64_t>& shape = {1, 3, kHeight, kWidth})
      : name(std::move(its_name)) {
    add_value(graph().add_input(), "x", TensorProto::FLOAT, shape);
  }
  onnx::GraphProto& graph() { return *model.mutable_graph(); }
  void op(const std::string& type, const std::vector<std::string>& in, const std::string& out) {
    add_node(&graph(), type, in, {out});
  }
  void output(const std::string& tensor, const std::vector<std::int64_t>& shape = {1, 3, kHeight, kWidth}) {
    add_value(graph().add_output(), tensor, TensorProto::FLOAT, shape);
  }
  void weights(const std::string& tensor, const std::vector<std::int64_t>& shape) {
    onnx::TensorProto& weight = *graph().add_initializer();
    weight.set_name(tensor);
    weight.set_data_type(TensorProto::FLOAT);
    std::int64_t count = 1;
    for (const std::int64_t dim : shape) {
      weight.add_dims(dim);
      count *= dim;
    }
    for (std::int64_t i = 0; i < count; ++i) weight.add_float_data(0.1F * static_cast<float>(i % 7) - 0.25F);
  }
  // A shortcut around a convolution, and another around all of it: y.
  void residual() {
    weights("w", {3, 3, 1, 1});
    op("Conv", {"x", "w"}, "c");
    op("Relu", {"c"}, "r");
    op("Add", {"r", "x"}, "s");
    op("Sigmoid", {"s"}, "t");
    op("Mul", {"t", "x"}, "y");
  }
};

const std::vector<std::int64_t> kOpen{-1, 3, -1, -1};

std::vector<Case> cases() {
  std::vector<Case> all;
  const auto add = [&](const char* name, const std::vector<std::int64_t>& shape = {1, 3, kHeight, kWidth}) -> Case& {
    return all.emplace_back(name, shape);
  };
  {
    Case& one = add("residual");
    one.residual();
    one.output("y");
  }
  {
    Case& one = add("residual of open shape", kOpen);
    one.residual();
    one.output("y", kOpen);
  }
  {
    Case& one = add("residual whose size follows the picture", kOpen);
    one.residual();
    one.output("y", kOpen);
    one.yaml = "version: 1\ninput: {tensor: x, size: {shortest: 12, multiple: 4, longest: 32}}\n";
  }
  {
    Case& one = add("residual of a batch", {2, 3, kHeight, kWidth});
    one.residual();
    one.output("y", {2, 3, kHeight, kWidth});
    one.output("x", {2, 3, kHeight, kWidth});
    one.yaml = "version: 1\ninput: {tensor: x, size: [16, 12], batch: 2}\n";
  }
  {
    Case& one = add("two inputs");
    add_value(one.graph().add_input(), "b", TensorProto::FLOAT, {1, 3, 1, 1});
    one.op("Mul", {"x", "b"}, "m");
    one.op("Add", {"m", "x"}, "a");
    one.op("Sub", {"a", "b"}, "y");
    one.output("y");
  }
  {
    Case& one = add("two inputs that come out again");
    add_value(one.graph().add_input(), "b", TensorProto::FLOAT, {1, 3, 1, 1});
    one.op("Mul", {"x", "b"}, "m");
    one.op("Relu", {"m"}, "y");
    one.output("b", {1, 3, 1, 1});
    one.output("y");
    one.output("x");
  }
  {
    Case& one = add("input as output");
    one.residual();
    one.output("y");
    one.output("x");
  }
  {
    Case& one = add("input of open shape as output", kOpen);
    one.residual();
    one.output("x", kOpen);
    one.output("y", kOpen);
  }
  {
    Case& one = add("input through a chain of Identity");
    one.op("Identity", {"x"}, "i");
    one.op("Identity", {"i"}, "j");
    one.op("Relu", {"j"}, "r");
    one.op("Identity", {"r"}, "y");
    one.output("j");
    one.output("y");
    one.output("i");
  }
  {
    Case& one = add("input reshaped");
    one.weights("k", {1, 3, 1, 1});
    test::add_int64(&one.graph(), "flat", {1, -1});
    one.op("Reshape", {"x", "flat"}, "f");
    one.op("Abs", {"x"}, "y");
    one.output("f", {1, std::int64_t{3} * kHeight * kWidth});
    one.output("y");
  }
  {
    Case& one = add("constants as outputs");
    one.weights("k", {1, 3, 1, 1});
    one.op("Neg", {"k"}, "n");
    one.op("Mul", {"x", "n"}, "m");
    one.op("Add", {"m", "x"}, "y");
    one.output("k", {1, 3, 1, 1});
    one.output("y");
    one.output("n", {1, 3, 1, 1});
  }
  for (const char* exit : {"", "s"}) {
    Case& one = add(*exit == '\0' ? "exits, not taken" : "exits, the first taken");
    one.residual();
    one.output("s");
    one.output("y");
    one.yaml += "accuracy: 0.9\nexits: [{output: s, accuracy: 0.5}]\n";
    one.exit = exit;
  }
  {
    Case& one = add("output steps");
    one.residual();
    one.op("GlobalAveragePool", {"y"}, "g");
    one.op("Flatten", {"g"}, "z");
    one.output("z", {1, 3});
    one.yaml += "output: {steps: [softmax]}\n";
  }
  return all;
}

// Three nodes in this process, and their caller.
class Nodes {
 public:
  Nodes(Engine& engine, const std::string& folder) {
    for (const char* name : {"camera", "gateway", "server"}) {
      NodeOptions options;
      options.name = name;
      options.listen = {"127.0.0.1", static_cast<std::uint16_t>(nodes_.size() + 1)};
      options.store_folder = folder + "/" + name;
      auto node = NodeServer::start(options, *transport_, *transport_, engine);
      EXPECT_TRUE(node) << node.error().message;
      cluster_.nodes.push_back({.name = name, .host = "127.0.0.1", .port = options.listen.port});
      nodes_.push_back(std::move(*node));
    }
    for (std::uint32_t j = 0; j < 2; ++j) cluster_.links.push_back({.from = NodeId{j}, .to = NodeId{j + 1}, .bytes_per_s = 1e9});
    client_.emplace(*transport_, cluster_);
  }
  // Blocks below `first` on the camera, below `second` on the gateway, the rest on the server.
  Status deploy(const LoadedModel& loaded, std::uint32_t first, std::uint32_t second, const std::string& codec) {
    Plan plan{.planner = "test", .model_sha256 = loaded.model.sha256(), .chain_sha256 = loaded.chain.sha256};
    plan.route = {"camera", "gateway", "server", "gateway", "camera"};
    plan.codecs = {codec, codec, "raw", "raw"};
    if (loaded.chain.exit) plan.exit = loaded.chain.exit->output;
    std::uint32_t begin = 0, at = 0;
    for (const std::uint32_t end : {first, second, loaded.chain.block_count()}) {
      if (end > begin) plan.segments.push_back({.at = at, .node = plan.route[at], .first_block = begin, .last_block = end - 1});
      begin = std::max(begin, end);
      ++at;
    }
    TIDELINE_TRY([[maybe_unused]] const DeployReport report,
                 client_->deploy(loaded.model, loaded.chain, plan, CancelToken(), {}));
    return {};
  }
  Result<std::vector<Tensor>> run(const std::vector<Tensor>& inputs) {
    for (const auto& node : nodes_) node->fill_idle_buffers(kNobodys);
    TIDELINE_TRY(RunAnswer answer, client_->run(views_of(inputs), {}));
    return std::move(answer.outputs);
  }

 private:
  std::unique_ptr<Transport> transport_ = make_loopback_transport();
  Cluster cluster_;
  std::vector<std::unique_ptr<NodeServer>> nodes_;
  std::optional<ClusterClient> client_;
};

// What ONNX Runtime makes of the file, as NAME.npy for each output.
void answer_alone(const onnx::ModelProto& model, const std::map<std::string, Tensor>& inputs, const std::string& folder) {
  const std::string onnx = model.SerializeAsString();
  const Ort::Env env(ORT_LOGGING_LEVEL_FATAL);
  Ort::SessionOptions options;
  options.SetIntraOpNumThreads(1);
  Ort::Session session(env, onnx.data(), onnx.size(), options);
  const auto memory = Ort::MemoryInfo::CreateCpu(OrtDeviceAllocator, OrtMemTypeDefault);
  std::vector<const char*> in, out;
  std::vector<Ort::Value> values;
  for (const auto& [name, tensor] : inputs) {
    in.push_back(name.c_str());
    values.push_back(Ort::Value::CreateTensor(memory, const_cast<std::byte*>(tensor.data.data()), tensor.data.size(),
                                              tensor.spec.shape.data(), tensor.spec.shape.size(),
                                              ONNX_TENSOR_ELEMENT_DATA_TYPE_FLOAT));
  }
  std::set<std::string> names;
  for (const onnx::ValueInfoProto& output : model.graph().output()) names.insert(output.name());
  for (const std::string& name : names) out.push_back(name.c_str());
  const auto made = session.Run(Ort::RunOptions(), in.data(), values.data(), values.size(), out.data(), out.size());
  for (std::size_t i = 0; i < out.size(); ++i) {
    const auto info = made[i].GetTensorTypeAndShapeInfo();
    const TensorSpec spec{out[i], DType::kFloat32, info.GetShape()};
    const auto* data = static_cast<const std::byte*>(made[i].GetTensorRawData());
    const auto npy = write_npy({&spec, {data, info.GetElementCount() * sizeof(float)}});
    if (!npy || !write_file_atomic(fmt::format("{}/{}.npy", folder, out[i]), *npy)) throw std::runtime_error("cannot write");
  }
}

class Pictures : public testing::TestWithParam<std::size_t> {
 protected:
  Pictures() {
    ::mallopt(M_PERTURB, static_cast<int>(kNobodys));
    std::string name = std::filesystem::temp_directory_path().string() + "/tideline-pictures-XXXXXX";
    folder_ = ::mkdtemp(name.data()) != nullptr ? name : "";
  }
  ~Pictures() override {
    std::filesystem::remove_all(folder_);
    ::mallopt(M_PERTURB, 0);
  }

  // By name, of another process that ends before anything else here uses the engine.
  std::map<std::string, Tensor> reference(const Case& one, const std::map<std::string, Tensor>& inputs) {
    auto process = Process::start_copy(
        [&] {
          answer_alone(one.model, inputs, folder_);
          return 0;
        },
        {});
    EXPECT_TRUE(process) << process.error().message;
    const auto end = process->wait(std::chrono::steady_clock::now() + std::chrono::seconds(60));
    EXPECT_TRUE(end && end->good()) << (end ? to_string(*end) : "still running");
    std::map<std::string, Tensor> outputs;
    for (const onnx::ValueInfoProto& output : one.model.graph().output()) {
      const auto npy = read_file(folder_ + "/" + output.name() + ".npy", Bytes{1} << 20);
      EXPECT_TRUE(npy) << npy.error().message;
      outputs.insert_or_assign(output.name(), std::move(*parse_npy(*npy, output.name())));
    }
    return outputs;
  }

  std::string folder_;
};

void expect_same(const std::vector<TensorSpec>& specs, const std::map<std::string, Tensor>& expected,
                 const Result<std::vector<Tensor>>& found, const std::string& where) {
  ASSERT_TRUE(found) << where << ": " << found.error().message;
  ASSERT_EQ(found->size(), specs.size()) << where;
  for (std::size_t i = 0; i < specs.size(); ++i) {
    const Difference difference = compare(expected.at(specs[i].name), (*found)[i]);
    EXPECT_TRUE(difference.is_within_tolerance) << where << ": '" << specs[i].name << "' is " << difference.absolute << " off";
  }
}

// The same picture as the model sees it.
Tensor seen(const InputSection& section, const std::vector<std::string>& files) {
  std::vector<PackedPicture> pictures;
  for (const std::string& file : files) pictures.push_back({.bytes = std::as_bytes(std::span(file))});
  const Buffer bytes = section.batch > 1 ? pack_pictures(pictures) : Buffer::copy_of(pictures[0].bytes);
  const TensorSpec spec{"", DType::kUint8, {static_cast<std::int64_t>(bytes.size())}};
  const Tensor pixels = run_input_step(InputStep::kDecode, section, {&spec, bytes.span()}).value();
  const Tensor resized = run_input_step(InputStep::kResize, section, view(pixels)).value();
  return run_input_step(InputStep::kNormalize, section, view(resized)).value();
}

// Of one row.
Tensor softmax(const Tensor& tensor) {
  Tensor made{tensor.spec, Buffer::copy_of(tensor.data.span())};
  const std::span<float> values(reinterpret_cast<float*>(made.data.data()), made.data.size() / sizeof(float));
  double sum = 0;
  for (const float value : values) sum += std::exp(static_cast<double>(value));
  for (float& value : values) value = static_cast<float>(std::exp(static_cast<double>(value)) / sum);
  return made;
}

TEST_P(Pictures, EveryCutAnswersWhatTheWholeModelAnswers) {
  const Case one = cases()[GetParam()];
  const auto write = [&](const std::string& name, const std::string& bytes) {
    EXPECT_TRUE(write_file_atomic(folder_ + "/" + name, bytes));
    return folder_ + "/" + name;
  };
  const std::string config = write("model.yaml", one.yaml);
  const InputSection section = parse_model_config(one.yaml, "model.yaml").value().input.value();
  const bool has_second = one.model.graph().input_size() > 1;
  const TensorSpec second_spec{"b", DType::kFloat32, {1, 3, 1, 1}};
  const float second[] = {0.5F, -2, 3};
  const std::string second_file = write("b.npy", write_npy({&second_spec, std::as_bytes(std::span(second))}).value());

  // Two pictures that take turns, so that an answer to the other one is seen too.
  const std::vector<std::vector<std::string>> files = {{write("p.jpg", noise(1)), write("q.jpg", noise(2))},
                                                       {write("r.jpg", noise(3)), write("s.jpg", noise(4))}};
  std::vector<std::map<std::string, Tensor>> expected;
  for (const std::vector<std::string>& batch : files) {
    std::map<std::string, Tensor> inputs;
    inputs.emplace("x",
                   seen(section, {read_file(batch[0], Bytes{1} << 20).value(), read_file(batch[1], Bytes{1} << 20).value()}));
    if (has_second) inputs.emplace("b", Tensor{second_spec, Buffer::copy_of(std::as_bytes(std::span(second)))});
    expected.push_back(reference(one, inputs));
    if (one.name == "output steps") expected.back().emplace("softmax", softmax(expected.back().at("z")));
  }

  ModelArguments arguments{.model = "", .config = config, .cut_width = 3, .input = files[0][0]};
  if (has_second) arguments.values = {"b=" + second_file};
  auto loaded = load_model_bytes(one.model.SerializeAsString(), "m", arguments, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  ASSERT_TRUE(leave_by(*loaded, one.exit));
  const std::vector<TensorSpec>& specs = loaded->chain.cuts.back().tensors;
  auto unsplit = Unsplit::load(*loaded);
  ASSERT_TRUE(unsplit) << unsplit.error().message;
  std::vector<std::vector<Tensor>> inputs;
  for (std::size_t i = 0; i < files.size(); ++i) {
    inputs.push_back(read_inputs(*loaded, files[i]).value());
    expect_same(specs, expected[i], unsplit->run(inputs[i], {}), "unsplit");
  }

  Nodes nodes(*loaded->engine, folder_);
  const std::uint32_t blocks = loaded->chain.block_count();
  ASSERT_GT(blocks, kInputSteps + 1);
  for (std::uint32_t first = 0; first <= blocks; ++first)
    for (std::uint32_t second_cut = first; second_cut <= blocks; ++second_cut)
      for (const char* codec : {"raw", "raw+zstd"}) {
        const std::string where = fmt::format("{}, cuts {} and {}, {}", one.name, first, second_cut, codec);
        const Status deployed = nodes.deploy(*loaded, first, second_cut, codec);
        ASSERT_TRUE(deployed) << where << ": " << deployed.error().message;
        for (const std::size_t picture : {0, 1, 0}) expect_same(specs, expected[picture], nodes.run(inputs[picture]), where);
      }
}

INSTANTIATE_TEST_SUITE_P(Models, Pictures, testing::Range(std::size_t{0}, cases().size()), [](const auto& one) {
  std::string name = cases()[one.param].name;
  for (char& letter : name)
    if (letter == ' ' || letter == ',') letter = '_';
  return name;
});

}  // namespace
}  // namespace tideline::agree
