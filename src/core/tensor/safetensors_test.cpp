// Safetensors: against bytes that the format's own library wrote, and against files that lie.
#include "core/tensor/safetensors.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

std::string file_of(const std::string& header, const std::string& data) {
  std::string out;
  for (int i = 0; i < 8; ++i) out += static_cast<char>(header.size() >> 8 * i);
  return out + header + data;
}

ErrorCode refused_with(const std::string& file) {
  const auto tensors = parse_safetensors(file);
  return tensors ? ErrorCode::kInternal : tensors.error().code;
}

// numpy.array([[1, 2, 3]], float32) as "a" and numpy.array([7], uint8) as "b", with a remark; spaces fill the header.
TEST(Safetensors, NamesShapesAndBytes) {
  const std::string data("\0\0\x80\x3f\0\0\0\x40\0\0\x40\x40\x07", 13);
  const std::string file = file_of(R"({"__metadata__":{"format":"pt"},"a":{"dtype":"F32","shape":[1,3],"data_offsets":[0,12]},)"
                                   R"("b":{"dtype":"U8","shape":[1],"data_offsets":[12,13]}}   )",
                                   data);
  const auto tensors = parse_safetensors(file);
  ASSERT_TRUE(tensors) << tensors.error().message;
  ASSERT_EQ(tensors->size(), 2U);
  const StoredTensor& a = tensors->at("a");
  EXPECT_EQ(a.dtype, DType::kFloat32);
  EXPECT_EQ(a.shape, (std::vector<std::int64_t>{1, 3}));
  EXPECT_EQ(a.bytes, data.substr(0, 12));
  EXPECT_EQ(tensors->at("b").bytes, "\7");
}

TEST(Safetensors, TypesOfTomorrowAreKeptWithoutAType) {
  const std::string file = file_of(R"({"a":{"dtype":"F8_E4M3","shape":[2],"data_offsets":[0,2]}})", "12");
  const auto tensors = parse_safetensors(file);
  ASSERT_TRUE(tensors) << tensors.error().message;
  EXPECT_EQ(tensors->at("a").dtype, DType::kUndefined);
}

TEST(Safetensors, HostileFilesAreRefused) {
  const auto with = [](const std::string& dtype, const std::string& shape, const std::string& offsets, const std::string& data) {
    return file_of(R"({"a":{"dtype":)" + dtype + R"(,"shape":)" + shape + R"(,"data_offsets":)" + offsets + "}}", data);
  };
  const std::string good = with(R"("F32")", "[2]", "[0,8]", "12345678");
  EXPECT_TRUE(parse_safetensors(good));
  for (std::size_t size = 0; size < good.size(); ++size)
    EXPECT_EQ(refused_with(good.substr(0, size)), ErrorCode::kCorrupt) << size;
  EXPECT_EQ(refused_with(good + "9"), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(with(R"("F32")", "[2]", "[8,0]", "12345678")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(with(R"("F32")", "[2]", "[0,9]", "12345678")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(with(R"("F32")", "[1]", "[0,8]", "12345678")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(with(R"("F32")", "[-2]", "[0,8]", "12345678")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(with(R"("F32")", "[2.0]", "[0,8]", "12345678")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(with(R"("F32")", "2", "[0,8]", "12345678")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(with("7", "[2]", "[0,8]", "12345678")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(with(R"("F32")", "[4294967296,4294967296]", "[0,8]", "12345678")), ErrorCode::kInvalidArgument);
  EXPECT_EQ(refused_with(with(R"("F32")", "[18446744073709551615]", "[0,8]", "12345678")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(file_of("[]", "")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(file_of("{\"a\":1}", "")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(file_of(R"({"a":{},"a":{}})", "")), ErrorCode::kCorrupt);
  EXPECT_EQ(refused_with(std::string(8, '\xff') + "{}"), ErrorCode::kCorrupt);
  // Two names for the same bytes leave others to nobody.
  EXPECT_EQ(refused_with(file_of(R"({"a":{"dtype":"U8","shape":[1],"data_offsets":[0,1]},)"
                                 R"("b":{"dtype":"U8","shape":[2],"data_offsets":[0,2]}})",
                                 "12")),
            ErrorCode::kCorrupt);
}

}  // namespace
}  // namespace tideline
