// fp16, 1-bit SGD, TernGrad, QSGD: definitions, unbiasedness and variance against what the papers prove, bytes against formulas.
#include <algorithm>
#include <set>

#include <gtest/gtest.h>

#include "train/compress/bits.h"
#include "train/compress/compress_fixture.h"

namespace tideline::compress {
namespace {

constexpr double kZMax = 5;  // standard errors; one test in a million is beyond

TEST(Half, RoundsOnceAndSaturates) {
  const auto half = made("fp16", {}, {{1, 5000}});
  auto gradient = Numbers(1).normals(5000);
  gradient[4999] = 1e6F;
  gradient[4998] = -65519.9F;
  const auto bytes = encoded(*half, gradient);
  EXPECT_EQ(bytes.size(), kUpdateHeadBytes + 2 * 5000);
  const auto back = decoded(*half, bytes);
  EXPECT_EQ(back[4999], 65504);
  EXPECT_EQ(back[4998], -65504);
  for (std::size_t i = 0; i < 4998; ++i) EXPECT_NEAR(back[i], gradient[i], std::abs(gradient[i]) * 0x1p-11F + 0x1p-25F);
}

TEST(OneBit, SendsTheMeansOfARowAboveAndBelowZero) {
  const auto compressor = made("one-bit", {}, {{2, 4}, {1, 3}});
  const std::vector<float> gradient{1, 3, -2, -4, 0, 0, 5, 1, -1, -2, -3};
  const auto bytes = encoded(*compressor, gradient);
  EXPECT_EQ(bytes.size(), kUpdateHeadBytes + 3 * 4 + 2);
  EXPECT_EQ(decoded(*compressor, bytes), (std::vector<float>{2, 2, -3, -3, 1.5, 1.5, 1.5, 1.5, -2, -2, -2}));
  EXPECT_EQ(remembered(*compressor, 0, 11), (std::vector<float>{-1, 1, 1, -1, -1.5, -1.5, 3.5, -0.5, 1, 0, -1}));
}

TEST(OneBit, ErrorFeedbackLosesNothing) {
  // Goal: what was sent and what is remembered come to what came in, exactly. Numbers that are multiples of 2^-6 and means of 8
  // bits leave float32 room for every difference.
  const std::vector<Layer> layers{{20, 50}, {1, 20}};
  const auto compressor = made("one-bit", {}, layers);
  Numbers random(7);
  std::vector<double> in(1020), out(1020);
  for (std::uint64_t step = 0; step < 200; ++step) {
    const auto gradient = random.dyadic(1020);
    const auto before = remembered(*compressor, 0, 1020);
    const auto sent = received(*compressor, gradient, {.step = step});
    const auto after = remembered(*compressor, 0, 1020);
    for (std::size_t i = 0; i < gradient.size(); ++i) {
      // The same step's rule for any numbers: one rounding of g + e, one of what is left.
      ASSERT_EQ(after[i], (gradient[i] + before[i]) - sent[i]);
      in[i] += static_cast<double>(gradient[i]);
      out[i] += static_cast<double>(sent[i]);
    }
  }
  const auto left = remembered(*compressor, 0, 1020);
  for (std::size_t i = 0; i < in.size(); ++i) EXPECT_EQ(out[i] + static_cast<double>(left[i]), in[i]) << i;
  EXPECT_LT(squared_norm(left), squared_norm(random.dyadic(1020)) * 25);  // it does not grow with the steps
}

TEST(OneBit, WithoutFeedbackItRemembersNothing) {
  const auto compressor = made("one-bit", {{"feedback", "0"}, {"group", "10"}}, {{1, 25}});
  const auto gradient = Numbers(8).normals(25);
  const auto bytes = encoded(*compressor, gradient);
  EXPECT_EQ(bytes.size(), kUpdateHeadBytes + 3 * 4 + 4);
  EXPECT_EQ(bytes, encoded(*compressor, gradient));
  EXPECT_EQ(compressor->state().size(), kUpdateHeadBytes);
}

std::vector<float> clipped(std::span<const float> numbers, double clip) {
  const double cut = clip * std::sqrt(squared_norm(numbers) / static_cast<double>(numbers.size()));
  std::vector<float> result(numbers.begin(), numbers.end());
  for (float& x : result) x = std::clamp(x, -static_cast<float>(cut), static_cast<float>(cut));
  return result;
}

TEST(TernGrad, IsUnbiasedAroundTheClippedGradient) {
  auto gradient = Numbers(3).normals(120);
  gradient[5] = 9;  // cut off at 2.5 standard deviations
  for (const double clip : {2.5, 0.0}) {
    const auto compressor = made("terngrad", {{"clip", clip == 0 ? "0" : "2.5"}}, {{1, 120}});
    const auto expected = clip == 0 ? gradient : clipped(gradient, clip);
    const float scale =
        std::abs(*std::max_element(expected.begin(), expected.end(), [](float a, float b) { return std::abs(a) < std::abs(b); }));
    EXPECT_EQ(terngrad_scales(std::vector<Layer>{{1, 120}}, gradient, clip), std::vector<float>{scale});
    std::vector<double> variances;  // of s b: s |c| - c^2
    for (const float c : expected)
      variances.push_back(static_cast<double>(scale) * std::abs(static_cast<double>(c)) -
                          static_cast<double>(c) * static_cast<double>(c));
    EXPECT_LT(check_mean(*compressor, gradient, as_doubles(expected), variances, 10000).largest_z, kZMax);
    for (const float x : received(*compressor, gradient)) EXPECT_TRUE(x == 0 || std::abs(x) == scale);
  }
  EXPECT_LT(clipped(gradient, 2.5)[5], 9);
}

TEST(TernGrad, TakesATwentiethOfTheBytes) {
  const std::vector<Layer> layers{{200, 784}, {1, 200}};
  const auto compressor = made("terngrad", {}, layers);
  const auto bytes = encoded(*compressor, Numbers(4).normals(157000));
  EXPECT_EQ(bytes.size(), kUpdateHeadBytes + 2 * 4 + 157000 / 5);
}

TEST(TernGrad, SharedScalesMakeSumsWholeNumbersOfThem) {
  // Goal: the sum of N senders fits log2(2 N + 1) bits for each number.
  const std::vector<Layer> layers{{1, 200}, {1, 50}};
  constexpr int kSenders = 7;
  std::vector<std::vector<float>> gradients;
  std::vector<float> scales(2);
  Numbers random(5);
  for (int k = 0; k < kSenders; ++k) {
    gradients.push_back(random.normals(250, 1 + k));
    const auto own = terngrad_scales(layers, gradients.back(), 2.5);
    for (std::size_t l = 0; l < 2; ++l) scales[l] = std::max(scales[l], own[l]);
  }
  std::vector<double> sum(250);
  for (int k = 0; k < kSenders; ++k) {
    const auto sender = made("terngrad", {}, layers);
    const auto sent =
        received(*sender, gradients[static_cast<std::size_t>(k)], {.seed = static_cast<std::uint64_t>(k), .scales = scales});
    for (std::size_t i = 0; i < sum.size(); ++i) sum[i] += static_cast<double>(sent[i]);
  }
  std::set<double> values;
  for (std::size_t i = 0; i < sum.size(); ++i) values.insert(sum[i] / static_cast<double>(scales[i < 200 ? 0 : 1]));
  for (const double value : values) EXPECT_TRUE(value == std::round(value) && std::abs(value) <= kSenders) << value;
  EXPECT_GE(values.size(), 3U);
  const auto sender = made("terngrad", {}, layers);
  scales[1] /= 100;
  EXPECT_FALSE(sender->encode(gradients[0], {.scales = scales}));
  EXPECT_FALSE(sender->encode(gradients[0], {.scales = std::span(scales).first(1)}));
}

TEST(Qsgd, IsUnbiasedWithinTheProvenVariance) {
  constexpr std::size_t kLength = 64;
  const auto gradient = Numbers(6).normals(kLength);
  const double norm = static_cast<double>(static_cast<float>(std::sqrt(squared_norm(gradient))));
  for (const double s : {1.0, 4.0, 8.0, 64.0}) {
    const auto compressor = made("qsgd", {{"levels", std::to_string(static_cast<int>(s))}}, {{1, kLength}});
    std::vector<double> variances;  // of one level up or not: (norm / s)^2 p (1 - p)
    double variance = 0;
    for (const float x : gradient) {
      const double r = std::abs(static_cast<double>(x)) * s / norm, p = r - std::floor(r);
      variances.push_back(norm / s * norm / s * p * (1 - p));
      variance += variances.back();
    }
    const MeanCheck check = check_mean(*compressor, gradient, as_doubles(gradient), variances, 10000);
    EXPECT_LT(check.largest_z, kZMax) << s;
    EXPECT_NEAR(check.mean_square_error, variance, 0.05 * variance + 1e-9) << s;
    const double n = kLength, bound = std::min(n / (s * s), std::sqrt(n) / s) * norm * norm;
    EXPECT_LE(check.mean_square_error, bound) << s;
    for (const float x : received(*compressor, gradient)) {
      const double level = std::abs(static_cast<double>(x)) / norm * s;
      EXPECT_NEAR(level, std::round(level), 1e-5);
      EXPECT_LE(level, s + 1e-5);
    }
  }
}

TEST(Qsgd, TakesThePapersBitsAtTheRootOfTheLength) {
  // Levels 0, 1 to 2 and 3 to 6 of normal numbers at s = sqrt(n) have probabilities of .369, .615 and .016: 2.94 bits for each
  // number by the dense code. By distances it is less here, and so within the 2.8 n + 32 that the paper prints.
  constexpr std::size_t kLength = 10000;
  const auto compressor = made("qsgd", {{"levels", "100"}, {"bucket", "10000"}}, {{1, kLength}});
  Numbers random(7);
  const auto bits_of = [](const std::vector<std::byte>& bytes) {
    return 8.0 * static_cast<double>(bytes.size() - kUpdateHeadBytes - 8);
  };
  for (std::uint64_t step = 0; step < 20; ++step) {
    const auto gradient = random.normals(kLength);
    const auto bytes = encoded(*compressor, gradient, {.step = step});
    EXPECT_LE(bits_of(bytes), 2.8 * kLength + 32);
    EXPECT_GE(bits_of(bytes), 2.7 * kLength);
    // The dense code's length from the levels that arrive.
    double dense = 0;
    const double norm = std::sqrt(squared_norm(gradient));
    for (const float x : decoded(*compressor, bytes)) {
      const auto level = static_cast<std::uint32_t>(std::lround(std::abs(x) / norm * 100));
      dense += omega_bits(level + 1) + (level > 0 ? 1 : 0);
    }
    EXPECT_NEAR(dense / kLength, 2.94, 0.05);
    EXPECT_LE(bits_of(bytes), 33 + dense + 7);
  }
  // Whatever the numbers are: a level of k takes at most 1 + 3 k bits, and levels sum up to s |v|_1 / |v|_2 <= n on average.
  for (const double power : {1.0, 5.0, 20.0}) {
    std::vector<float> numbers(kLength);
    for (float& x : numbers) x = static_cast<float>(std::pow(random.unit(), power));
    EXPECT_LE(bits_of(encoded(*compressor, numbers)), 4 * kLength + 32 + 8);
  }
}

TEST(Qsgd, FewLevelsTakeTheSparseCode) {
  // s = 1: about sqrt(n) numbers are not 0, and the code of distances takes far less than a bit for each of all.
  constexpr std::size_t kLength = 10000;
  const auto compressor = made("qsgd", {{"levels", "1"}, {"bucket", "10000"}}, {{1, kLength}});
  const auto gradient = Numbers(8).normals(kLength);
  const auto bytes = encoded(*compressor, gradient);
  const auto sent = decoded(*compressor, bytes);
  const auto count = static_cast<std::size_t>(std::count_if(sent.begin(), sent.end(), [](float x) { return x != 0; }));
  EXPECT_NEAR(static_cast<double>(count), std::sqrt(kLength) * 0.798, 5 * std::sqrt(80));
  EXPECT_LE(8 * bytes.size(), 8 * kUpdateHeadBytes + 64 + 64 + count * 17);
}

TEST(Qsgd, BucketsEndWhereLayersDo) {
  const auto compressor = made("qsgd", {{"levels", "65536"}, {"bucket", "4"}}, {{1, 6}, {1, 3}});
  const std::vector<float> gradient{1, 2, 3, 4, 5e-6F, 6e-6F, 7e6F, 8e6F, 0};
  const auto back = received(*compressor, gradient);
  for (std::size_t i = 0; i < gradient.size(); ++i) EXPECT_NEAR(back[i], gradient[i], gradient[i] * 1e-4F) << i;
}

}  // namespace
}  // namespace tideline::compress
