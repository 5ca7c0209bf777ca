// Goal: the same numbers in another type, or a refusal that names the one that it does not have.
#include <cstring>
#include <limits>

#include <gtest/gtest.h>

#include "core/tensor/convert.h"

namespace tideline {
namespace {

template <typename T>
Tensor tensor_of(DType dtype, const std::vector<T>& values) {
  return {TensorSpec{"x", dtype, {static_cast<std::int64_t>(values.size())}}, Buffer::copy_of(std::as_bytes(std::span(values)))};
}

template <typename T>
std::vector<T> values_of(const Tensor& tensor) {
  std::vector<T> values(tensor.data.size() / sizeof(T));
  std::memcpy(values.data(), tensor.data.data(), tensor.data.size());
  return values;
}

TEST(ConvertTensor, FloatsKeepTheirValues) {
  const std::vector<double> values{0, -1.5, 0.1, 1024, 6e4, -std::numeric_limits<double>::infinity()};
  const auto single = convert_tensor(tensor_of(DType::kFloat64, values), DType::kFloat32);
  ASSERT_TRUE(single) << single.error().message;
  EXPECT_EQ(single->spec, (TensorSpec{"x", DType::kFloat32, {6}}));
  EXPECT_EQ(values_of<float>(*single), std::vector<float>(values.begin(), values.end()));
  const auto half = convert_tensor(tensor_of(DType::kFloat64, std::vector<double>{1.5, -2, 0.25}), DType::kFloat16);
  ASSERT_TRUE(half);
  const auto back = convert_tensor(Tensor{half->spec, Buffer::copy_of(half->data.span())}, DType::kFloat64);
  EXPECT_EQ(values_of<double>(*back), (std::vector<double>{1.5, -2, 0.25}));
  EXPECT_NE(
      convert_tensor(tensor_of(DType::kFloat64, std::vector<double>{1e300}), DType::kFloat32).error().message.find("too large"),
      std::string::npos);
}

TEST(ConvertTensor, WholeNumbersAreKeptOrRefused) {
  const auto narrow = convert_tensor(tensor_of(DType::kInt64, std::vector<std::int64_t>{0, -7, 1 << 30}), DType::kInt32);
  ASSERT_TRUE(narrow) << narrow.error().message;
  EXPECT_EQ(values_of<std::int32_t>(*narrow), (std::vector<std::int32_t>{0, -7, 1 << 30}));
  const auto wide = convert_tensor(tensor_of(DType::kUint8, std::vector<std::uint8_t>{255}), DType::kInt64);
  EXPECT_EQ(values_of<std::int64_t>(*wide), std::vector<std::int64_t>{255});
  const auto refused = convert_tensor(tensor_of(DType::kInt64, std::vector<std::int64_t>{1, 300}), DType::kUint8);
  EXPECT_NE(refused.error().message.find("it has no 300"), std::string::npos);
}

// 0 to 255 and 0 to 1 are both usual for pictures as floats, so nobody guesses.
TEST(ConvertTensor, WholeNumbersDoNotBecomeFloats) {
  EXPECT_FALSE(convert_tensor(tensor_of(DType::kUint8, std::vector<std::uint8_t>{1}), DType::kFloat32));
  EXPECT_FALSE(convert_tensor(tensor_of(DType::kFloat32, std::vector<float>{1}), DType::kInt64));
  EXPECT_FALSE(convert_tensor(tensor_of(DType::kInt32, std::vector<std::int32_t>{1}), DType::kBool));
}

}  // namespace
}  // namespace tideline
