// The JPEG scheme: its names, round trips, what travels raw, and encoded forms that no encoder writes.
#include <cstring>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/codec/codec.h"

namespace tideline::jpeg_scheme {
namespace {

// Smooth, and different in each channel and image.
Tensor images(const std::vector<std::int64_t>& shape) {
  Tensor tensor{{"x", DType::kUint8, shape}, Buffer(byte_size(DType::kUint8, shape).value())};
  const auto channels = static_cast<std::size_t>(shape.back());
  const auto width = static_cast<std::size_t>(shape[shape.size() - 2]);
  for (std::size_t i = 0; i < tensor.data.size(); ++i)
    tensor.data.data()[i] = static_cast<std::byte>(i / channels % width + i / channels / width + 20 * (i % channels));
  return tensor;
}

Buffer encoded(const Tensor& tensor) { return encode(find_codec("jpeg:90").value(), view(tensor)).value(); }

TEST(JpegScheme, EachQualityHasOneName) {
  for (int quality = 1; quality <= 100; ++quality) {
    const std::string name = "jpeg:" + std::to_string(quality);
    const Codec found = find_codec(name).value();
    EXPECT_EQ(found.quality, quality);
    EXPECT_EQ(name_of(found), name);
    EXPECT_TRUE(is_known(found) && found.is_lossy());
  }
  for (const char* name : {"jpeg", "jpeg:", "jpeg:0", "jpeg:101", "jpeg:075", "jpeg:-1", "jpeg:75+zstd"})
    EXPECT_THAT(find_codec(name).error().message, testing::HasSubstr("from 1 to 100")) << name;
  EXPECT_FALSE(may_become(find_codec("jpeg:90").value(), find_codec("jpeg:10").value()));
}

TEST(JpegScheme, ImagesAndBatchesComeBackNearlyUnchanged) {
  for (const std::vector<std::int64_t>& shape : {std::vector<std::int64_t>{61, 83, 3}, {64, 64, 1}, {3, 37, 50, 3}}) {
    const Tensor tensor = images(shape);
    const Buffer form = encoded(tensor);
    EXPECT_LT(form.size(), tensor.data.size() / 3);
    EXPECT_EQ(name_of(read_encoded_head(form.span())->used), "jpeg:90");
    const Tensor back = decode(form.span(), "x").value();
    ASSERT_EQ(back.spec, tensor.spec);
    for (std::size_t i = 0; i < back.data.size(); ++i)
      ASSERT_NEAR(std::to_integer<int>(back.data.data()[i]), std::to_integer<int>(tensor.data.data()[i]), 4) << i;
  }
}

TEST(JpegScheme, OtherTensorsAndTinyImagesTravelRaw) {
  for (const std::vector<std::int64_t>& shape : {std::vector<std::int64_t>{4, 4, 3}, {64, 64, 2}, {64, 64}, {1, 20'000, 3}}) {
    const Tensor tensor = images(shape);
    const Buffer form = encoded(tensor);
    EXPECT_TRUE(read_encoded_head(form.span())->used.is_raw());
    EXPECT_EQ(std::memcmp(decode(form.span(), "x")->data.data(), tensor.data.data(), tensor.data.size()), 0);
  }
}

TEST(JpegScheme, ABodyThatContradictsItsHeadIsCorrupt) {
  const Buffer form = encoded(images({2, 40, 48, 3}));
  const auto refusal = [&](std::size_t at, std::uint8_t value) {
    Buffer changed = Buffer::copy_of(form.span());
    changed.data()[at] = std::byte{value};
    const auto decoded = decode(changed.span(), "x");
    return !decoded && decoded.error().code == ErrorCode::kCorrupt ? decoded.error().message : "not refused as corrupt";
  };
  using testing::HasSubstr;
  const std::size_t body = encoded_head_bytes(4);
  EXPECT_THAT(refusal(5, 0), HasSubstr("quality 0"));
  EXPECT_THAT(refusal(5, 101), HasSubstr("quality 101"));
  EXPECT_THAT(refusal(6, static_cast<std::uint8_t>(DType::kFloat32)), HasSubstr("can only be raw"));
  EXPECT_THAT(refusal(8, 1), HasSubstr("bytes after its last image"));
  EXPECT_THAT(refusal(8, 3), HasSubstr("fewer images"));
  EXPECT_THAT(refusal(16, 39), HasSubstr("holds 48x40 pixels, but its shape has 48x39"));
  EXPECT_THAT(refusal(18, 1), HasSubstr("can only be raw"));
  EXPECT_THAT(refusal(body + 3, 0xff), HasSubstr("truncated"));
  EXPECT_THAT(refusal(body + 4, 0x89), HasSubstr("not a JPEG"));
}

}  // namespace
}  // namespace tideline::jpeg_scheme
