// Goal: what `inspect --extract` writes is the part that it says, for every size that the model takes. Method: the real binary on
// a small network of open sizes, built here, and the files that it writes.
#include <gmock/gmock.h>
#include <onnx/onnx_pb.h>

#include "command_line.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;
using testing::Not;

class Extract : public CommandLine {
 protected:
  // y = Flatten(GlobalAveragePool(Relu(Abs(x)))) for pictures of any size.
  void SetUp() override {
    CommandLine::SetUp();
    model_.set_ir_version(8);
    model_.add_opset_import()->set_version(15);
    model_.mutable_graph()->set_name("open");
    value(*model_.mutable_graph()->add_input(), "x", {"b", "3", "h", "w"});
    value(*model_.mutable_graph()->add_output(), "y", {"b", "3"});
    op("Abs", {"x"}, "a");
    op("Relu", {"a"}, "r");
    op("GlobalAveragePool", {"r"}, "g");
    op("Flatten", {"g"}, "y");
    write("m.onnx", model_.SerializeAsString());
  }
  void op(const char* type, const std::vector<const char*>& inputs, const char* output) {
    onnx::NodeProto& node = *model_.mutable_graph()->add_node();
    node.set_op_type(type);
    node.set_name(output);
    for (const char* input : inputs) node.add_input(input);
    node.add_output(output);
  }
  static void value(onnx::ValueInfoProto& value, const char* name, const std::vector<std::string>& shape) {
    value.set_name(name);
    value.mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::FLOAT);
    for (const std::string& dim : shape) {
      auto& added = *value.mutable_type()->mutable_tensor_type()->mutable_shape()->add_dim();
      if (dim == "3")
        added.set_dim_value(3);
      else
        added.set_dim_param(dim);
    }
  }
  // "b,3,h,w" of the part's only input; "?" where it has neither a number nor a name.
  std::string input_of(const std::string& file) const {
    onnx::ModelProto part;
    EXPECT_TRUE(part.ParseFromString(slurp(path(file))));
    EXPECT_EQ(part.graph().input_size(), 1);
    std::string text;
    for (const auto& dim : part.graph().input(0).type().tensor_type().shape().dim())
      text += (text.empty() ? "" : ",") + (dim.has_dim_value()   ? std::to_string(dim.dim_value())
                                           : dim.has_dim_param() ? dim.dim_param()
                                                                 : "?");
    return text;
  }
  std::string extract(const std::string& blocks, const std::string& more = "--shape x=1,3,32,48") const {
    const Outcome outcome =
        run("inspect " + path("m.onnx") + " " + more + " --extract " + blocks + " --out " + path("part.onnx"));
    EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
    return outcome.err;
  }

  onnx::ModelProto model_;
};

TEST_F(Extract, SizesThatTheModelLeavesOpenStayOpen) {
  EXPECT_THAT(extract("0:1"), HasSubstr("blocks 0 to 1 are in"));
  EXPECT_EQ(input_of("part.onnx"), "b,3,h,w");
  // The part itself takes other sizes than those it was looked at with.
  const Outcome other = run("inspect " + path("part.onnx") + " --shape x=2,3,64,64 -o json");
  ASSERT_EQ(other.exit_code, 0) << other.err;
  EXPECT_EQ(other.json()["cuts"].back()["tensors"][0]["shape"], nlohmann::json({2, 3, 64, 64}));
  extract("1:3");
  EXPECT_THAT(input_of("part.onnx"), Not(HasSubstr("32")));
}

// The last blocks reshape to sizes that an earlier one has looked up: those belong to this run.
TEST_F(Extract, APartThatNeedsEarlierSizesSaysThatItHasThoseOfThisRun) {
  op("Shape", {"x"}, "s");
  op("Relu", {"r"}, "r2");
  op("Reshape", {"r2", "s"}, "z");
  model_.mutable_graph()->mutable_output(0)->set_name("z");
  write("m.onnx", model_.SerializeAsString());
  const std::string said = extract("2:3");
  EXPECT_EQ(input_of("part.onnx"), "1,3,32,48");
  EXPECT_THAT(said, HasSubstr("has fixed shapes"));
}

TEST_F(Extract, StepsOfThePictureAreNotInItAndItSaysSo) {
  write("c.yaml", "version: 1\ninput: {size: [48, 32]}\n");
  const std::string said = extract("0:4", "--config " + path("c.yaml"));
  EXPECT_THAT(said, HasSubstr("blocks 3 to 4 are in"));
  EXPECT_THAT(said, HasSubstr("decode, resize, normalize are not in it"));
  EXPECT_THAT(extract("3:4", "--config " + path("c.yaml")), Not(HasSubstr("not in it")));
}

}  // namespace
}  // namespace tideline::e2e
