// The law on the zoo: for every single-tensor cut, the model in two pieces answers what the whole model answers, with the same
// thread count; so do seeded multi-tensor cuts and splits into several pieces.
//
// The larger networks would take minutes that way: each of their cuts is tried within its window, and a sample in two.
#include <algorithm>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "core/base/rounds_fixture.h"
#include "models/zoo/zoo.h"
#include "split_support.h"

namespace tideline::agree {
namespace {

constexpr std::uint32_t kSeed = 20'181;
// Networks with more work are split in two at a sample of their cuts.
constexpr std::uint64_t kFlopsForAll = 5'000'000'000;

std::unique_ptr<SplitModel> split_model(const std::string& name) {
  auto onnx = zoo_model(name, 1);
  EXPECT_TRUE(onnx);
  auto split = SplitModel::make(engine(), std::move(*onnx), name);
  EXPECT_TRUE(split) << split.error().message;
  return split ? std::move(*split) : nullptr;
}

std::string test_name(const testing::TestParamInfo<std::string>& parameter) {
  std::string name = parameter.param;
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
}

class Small : public testing::TestWithParam<std::string> {};

TEST_P(Small, EveryCutSplitsInTwo) {
  const auto split = split_model(GetParam());
  ASSERT_TRUE(split);
  EXPECT_GE(split->chain().block_count(), 13u);  // LeNet-5 has as many
  std::uint64_t flops = 0;
  for (const Block& block : split->chain().blocks) flops += block.flops;
  every_cut_in_two(*split, GetParam(), static_cast<std::size_t>(rounds(flops > kFlopsForAll ? 20 : 100)), kSeed);
}

TEST_P(Small, SeveralPiecesAndWideCuts) {
  const auto split = split_model(GetParam());
  ASSERT_TRUE(split);
  Tally tally(GetParam() + " in pieces");
  for (std::uint32_t width = 1; width <= 4; width += is_thorough() ? 1 : 3) {
    ASSERT_TRUE(split->recut(width));
    const Chain& chain = split->chain();
    for (std::uint32_t pieces = 3; pieces <= 4; ++pieces) {
      std::vector<std::uint32_t> cuts = sample(1, chain.block_count(), pieces - 1, kSeed + width * 10 + pieces);
      std::sort(cuts.begin(), cuts.end());
      tally.add(fmt::format("of width {} at cuts {}", width, fmt::join(cuts, ", ")), split->difference(cuts));
    }
    // A chain without branches has no wide cuts.
    int wide = 0;
    for (const std::uint32_t cut : sample(1, chain.block_count(), chain.block_count(), kSeed + width))
      if (chain.cuts[cut].tensors.size() > 1 && wide++ < 3) tally.add(after(chain, cut), split->difference({cut}));
  }
  tally.print();
}

INSTANTIATE_TEST_SUITE_P(Zoo, Small,
                         testing::Values("inception-v3", "lenet5", "mobilenet-v1", "mobilenet-v2", "resnet50", "shufflenet",
                                         "squeezenet", "xception"),
                         test_name);

class Large : public testing::TestWithParam<std::string> {};

TEST_P(Large, EveryCutSplitsWithinItsWindow) {
  const auto split = split_model(GetParam());
  ASSERT_TRUE(split);
  Tally tally(GetParam());
  every_cut_within_its_window(*split, tally);
  tally.add_each_in_two(*split, sample(1, split->chain().block_count(), 2, kSeed));
  tally.print();
}

// VGG-19 is VGG-16 with three more of the same layers, and VGG-16 computes as much as the others together.
std::vector<std::string> large() {
  std::vector<std::string> names{"alexnet", "yolov2", "vgg16"};
  if (!is_thorough()) names.pop_back();
  return names;
}

INSTANTIATE_TEST_SUITE_P(Zoo, Large, testing::ValuesIn(large()), test_name);

}  // namespace
}  // namespace tideline::agree
