// The layout against one written bit by bit, and the graph's unpacking in ONNX Runtime, for every width.
#include "models/compress/packed.h"

#include <cstring>
#include <random>

#include <gtest/gtest.h>

#include "models/compress/node_writer.h"
#include "models/compress/observe.h"

namespace tideline::compression {
namespace {

std::vector<std::uint32_t> random_values(std::size_t count, int bits) {
  std::mt19937 random(count * 100 + bits);
  std::vector<std::uint32_t> values(count);
  for (std::uint32_t& value : values) value = static_cast<std::uint32_t>(random() >> (32 - bits));
  values.back() = (1U << bits) - 1;
  return values;
}

TEST(Packed, UsesExactlyTheBitsOfEachValue) {
  for (int bits = 1; bits <= kPackedBitsMax; ++bits)
    for (const std::size_t count : {1, 7, 8, 9, 100}) {
      SCOPED_TRACE(testing::Message() << count << " values of " << bits << " bits");
      const std::vector<std::uint32_t> values = random_values(count, bits);
      std::vector<std::uint8_t> expected((count * bits + 7) / 8);
      for (std::size_t bit = 0; bit < count * bits; ++bit)
        expected[bit / 8] |= static_cast<std::uint8_t>((values[bit / bits] >> bit % bits & 1) << bit % 8);
      EXPECT_EQ(pack_bits(values, bits), expected);
    }
}

TEST(Packed, TheGraphUnpacksEveryWidth) {
  const auto engine = make_engine({});
  ASSERT_TRUE(engine);
  for (int bits = 1; bits <= kPackedBitsMax; ++bits)
    for (const Dims& dims : {Dims{1, 1}, Dims{4, 16}, Dims{7, 11}}) {
      SCOPED_TRACE(testing::Message() << dims[0] << " x " << dims[1] << " values of " << bits << " bits");
      const std::vector<std::uint32_t> values = random_values(dims[0] * dims[1], bits);
      onnx::ModelProto model;
      model.set_ir_version(5);
      model.add_opset_import()->set_version(kPackedOpset);
      Names names(model.graph());
      const std::string name = add_packed(*model.mutable_graph(), names, values, bits, dims);
      EXPECT_LT(model.graph().initializer(0).raw_data().size(), values.size() * bits / 8 + bits + 1);
      auto observer = Observer::load(**engine, model, {name});
      ASSERT_TRUE(observer) << observer.error().message;
      const auto seen = observer->run({}, {});
      ASSERT_TRUE(seen) << seen.error().message;
      ASSERT_EQ(seen->front().spec.dtype, DType::kInt32);
      ASSERT_EQ(seen->front().spec.shape, dims);
      EXPECT_EQ(std::memcmp(seen->front().data.data(), values.data(), values.size() * 4), 0);
    }
}

TEST(NodeWriter, SharesOnlyItsOwnEqualConstants) {
  onnx::GraphProto graph;
  set_integers(graph, "foreign", {1}, Dims{3});
  Names names(graph);
  const std::string three = NodeWriter(graph, names).integers({3});
  EXPECT_NE(three, "foreign");
  NodeWriter later(graph, names);
  EXPECT_EQ(later.integers({3}), three);
  EXPECT_NE(later.integer(3), three);
  EXPECT_NE(later.integers({4}), three);
  EXPECT_EQ(graph.initializer_size(), 4);
}

}  // namespace
}  // namespace tideline::compression
