// Goal: raw+range restores every 8-bit tensor, comes close to the entropy of small ones, and refuses damaged input in bounded
// work. Method: seeded tensors from sources whose entropy is known.
#include "core/codec/range_body.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <numbers>
#include <random>

#include <gtest/gtest.h>

#include "core/base/hash.h"
#include "core/codec/codec.h"

namespace tideline {
namespace {

constexpr Codec kRanged{Scheme::kRaw, Packing::kRange};

template <class Value>
Tensor bytes_tensor(DType dtype, std::vector<std::int64_t> shape, Value value) {
  Tensor tensor{{"x", dtype, std::move(shape)}, {}};
  tensor.data = Buffer(byte_size(dtype, tensor.spec.shape).value());
  for (std::size_t i = 0; i < tensor.data.size(); ++i) tensor.data.data()[i] = static_cast<std::byte>(value(i));
  return tensor;
}

std::size_t ranged_body_bytes(const Tensor& tensor) {
  return encode(kRanged, view(tensor))->size() - encoded_head_bytes(tensor.spec.shape.size());
}

Packing used_packing(const Tensor& tensor) { return read_encoded_head(encode(kRanged, view(tensor))->span())->used.packing; }

// The information of round(x) for x ~ N(mean, deviation^2).
double normal_bits(long value, double mean, double deviation) {
  const auto below = [&](double x) { return std::erfc((mean - x) / (deviation * std::numbers::sqrt2)) / 2; };
  return -std::log2(below(static_cast<double>(value) + 0.5) - below(static_cast<double>(value) - 0.5));
}

// The same on every platform, unlike the library's distributions.
Tensor patterned_map() {
  std::mt19937 random(5);
  return bytes_tensor(DType::kInt8, {1, 12, 9, 7}, [&](std::size_t i) {
    const auto spread = static_cast<unsigned>(1 + 200 / (1 + i * i / 4000));
    return static_cast<int>(random() % spread) - static_cast<int>(spread / 2) + (i / 63 % 3 == 1 ? static_cast<int>(i % 63) : 0);
  });
}

TEST(RangeCodec, RestoresTensorsOfEveryShapeAndSpread) {
  std::size_t packed = 0;
  for (std::uint64_t seed = 0; seed < 600; ++seed) {
    std::mt19937_64 random(seed);
    std::vector<std::int64_t> shape(random() % 5);
    for (std::int64_t& dimension : shape) dimension = 1 + static_cast<std::int64_t>(random() % 13);
    const std::uint64_t centre = random(), spread = std::uint64_t{1} << (random() % 8), outliers = 1 + random() % 200;
    std::uint64_t walk = 0;
    const Tensor tensor = bytes_tensor(seed % 2 == 0 ? DType::kInt8 : DType::kUint8, shape, [&](std::size_t) {
      walk = (seed % 3 == 0 ? walk : 0) + random() % spread - spread / 2;
      return centre + (random() % outliers == 0 ? (seed % 5 == 0 ? 128 : random()) : walk);
    });
    const auto back = round_trip(kRanged, view(tensor));
    ASSERT_TRUE(back) << "seed " << seed << ": " << back.error().message;
    ASSERT_EQ(back->spec, tensor.spec);
    ASSERT_TRUE(std::ranges::equal(back->data.span(), tensor.data.span())) << "seed " << seed;
    packed += used_packing(tensor) == Packing::kRange ? 1 : 0;
  }
  EXPECT_GT(packed, 200U);
}

// As the channels of a principal component analysis. The entropy knows each channel's variance; the coder has to learn it.
TEST(RangeCodec, TwoKilobytesAreWithinEightPercentOfTheirEntropy) {
  for (const int centre : {0, 128}) {
    std::mt19937_64 random(1);
    double bits = 0;
    const Tensor tensor = bytes_tensor(DType::kUint8, {1, 48, 14, 14}, [&](std::size_t i) {
      const std::size_t channel = i / 196;
      const double deviation = 14 / (1 + static_cast<double>(channel));
      const long value = std::lround(std::normal_distribution<double>(0, deviation)(random));
      bits += normal_bits(value, 0, deviation);
      return centre + value;
    });
    ASSERT_NEAR(bits / 8, 2000, 200);
    EXPECT_LT(static_cast<double>(ranged_body_bytes(tensor)), 1.08 * bits / 8) << centre;
  }
}

TEST(RangeCodec, LearnsWhichPositionsAreActive) {
  std::mt19937_64 random(2);
  double bits = 0;
  const Tensor tensor = bytes_tensor(DType::kInt8, {1, 128, 14, 14}, [&](std::size_t i) {
    const double deviation = i % 196 % 5 == 0 ? 4 : 0.15;
    const long value = std::lround(std::normal_distribution<double>(0, deviation)(random));
    bits += normal_bits(value, 0, deviation);
    return value;
  });
  EXPECT_LT(static_cast<double>(ranged_body_bytes(tensor)), 1.1 * bits / 8);
}

TEST(RangeCodec, PredictsSmoothPlanesFromNeighbours) {
  const Tensor waves = bytes_tensor(DType::kInt8, {1, 4, 32, 32}, [](std::size_t i) {
    const std::size_t row = i / 32;
    return std::lround(50 * std::sin(static_cast<double>(i % 32) / 15 + static_cast<double>(row) / 20));
  });
  // Without prediction a hundred values that are about equally frequent take more than six bits.
  EXPECT_LT(ranged_body_bytes(waves), waves.data.size() * 3 / 8);
}

TEST(RangeCodec, AConstantTensorTakesAFewBytes) {
  EXPECT_LT(ranged_body_bytes(bytes_tensor(DType::kInt8, {1, 256, 14, 14}, [](std::size_t) { return -128; })), 24U);
}

TEST(RangeCodec, OtherTypesAndLargeTensorsTravelUnpacked) {
  const auto zero = [](std::size_t) { return 0; };
  EXPECT_EQ(used_packing(bytes_tensor(DType::kFloat32, {64, 64}, zero)), Packing::kNone);
  EXPECT_EQ(used_packing(bytes_tensor(DType::kUint8, {kRangeValuesMax + 1}, zero)), Packing::kNone);
}

TEST(RangeCodec, AHeadThatPromisesTooMuchWorkOrAnotherTypeIsRefused) {
  const auto encoded = encode(kRanged, view(bytes_tensor(DType::kUint8, {4096}, [](std::size_t) { return 0; })));
  const auto with = [&](DType dtype, std::int64_t values) {
    Buffer changed = Buffer::copy_of(encoded->span());
    changed.data()[6] = static_cast<std::byte>(dtype);
    std::memcpy(changed.data() + 8, &values, sizeof values);
    return changed;
  };
  EXPECT_TRUE(read_encoded_head(with(DType::kUint8, kRangeValuesMax).span()));
  EXPECT_EQ(decode(with(DType::kUint8, kRangeValuesMax).span(), "x").error().code, ErrorCode::kCorrupt);
  EXPECT_EQ(read_encoded_head(with(DType::kUint8, kRangeValuesMax + 1).span()).error().code, ErrorCode::kCorrupt);
  EXPECT_EQ(read_encoded_head(with(DType::kFloat32, 1024).span()).error().code, ErrorCode::kCorrupt);
}

TEST(RangeCodec, TruncatedExtendedAndDamagedBodiesAreRefused) {
  const Tensor tensor = patterned_map();
  std::vector<std::byte> body(tensor.data.size()), values(tensor.data.size());
  body.resize(pack_range(tensor.spec.shape, tensor.data.span(), body));
  ASSERT_TRUE(unpack_range(tensor.spec.shape, body, values));
  for (std::size_t at = 0; at < body.size(); ++at) {
    EXPECT_FALSE(unpack_range(tensor.spec.shape, std::span(body).first(at), values)) << at;
    std::vector<std::byte> damaged = body;
    damaged[at] ^= std::byte{0x10};
    // A range code has no checksum: it may decode, but then to other values.
    EXPECT_FALSE(unpack_range(tensor.spec.shape, damaged, values) && std::ranges::equal(values, tensor.data.span())) << at;
  }
  body.push_back(std::byte{0});
  EXPECT_FALSE(unpack_range(tensor.spec.shape, body, values));
}

// Nodes with different processors must agree on every probability.
TEST(RangeCodec, TheFormatIsStable) {
  const Tensor tensor = patterned_map();
  ASSERT_EQ(used_packing(tensor), Packing::kRange);
  const auto encoded = encode(kRanged, view(tensor));
  EXPECT_EQ(sha256({reinterpret_cast<const char*>(encoded->data()), encoded->size()}).hex(),
            "1c93a765c21b49daae97477929acc246ae7af7971e53fd6fea8775d5057793e9");
}

}  // namespace
}  // namespace tideline
