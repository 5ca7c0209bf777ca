#include "core/tensor/strings.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/tensor/npy.h"

namespace tideline {
namespace {

using namespace std::string_view_literals;
using testing::HasSubstr;

Tensor tensor_of(const std::vector<std::string_view>& strings) {
  return {{"x", DType::kString, {std::ssize(strings)}}, pack_strings(strings).value()};
}

TEST(Strings, OnlyExactlyTheElementsAreValidData) {
  const std::vector strings{"a"sv, ""sv, "b\0c"sv};
  Tensor tensor = tensor_of(strings);
  EXPECT_EQ(strings_of(view(tensor)).value(), strings);
  for (std::size_t size = 0; size < tensor.data.size(); ++size)
    EXPECT_FALSE(check_tensor_data({&tensor.spec, tensor.data.span().first(size)})) << size;
  tensor.spec.shape = {2};
  EXPECT_THAT(check_tensor_data(view(tensor)).error().message, HasSubstr("7 bytes after"));
  tensor.spec.shape = {4096, 1025};
  EXPECT_THAT(check_tensor_data(view(tensor)).error().message, HasSubstr("above the limit"));
}

TEST(Strings, InvalidBytesAreReplacedOneByOne) { EXPECT_EQ(valid_utf8("\xc3\xa4\xff\xc3"), "\u00e4\ufffd\ufffd"); }

TEST(Strings, SurviveANumpyFile) {
  for (const auto& [strings, descr] : {std::pair{std::vector{"\u00e4\U0001f600"sv, ""sv, "a"sv}, "'<U2'"},
                                       {std::vector{"\xff\0a"sv, "b"sv}, "'|S3'"},
                                       {std::vector<std::string_view>(), "'<U1'"}}) {
    const Tensor tensor = tensor_of(strings);
    std::string file = write_npy(view(tensor)).value();
    EXPECT_THAT(file, HasSubstr(descr));
    const Tensor again = parse_npy(file, "x").value();
    EXPECT_EQ(again.spec, tensor.spec);
    EXPECT_EQ(strings_of(view(again)).value(), strings);
  }
  std::string file = write_npy(view(tensor_of({"a"sv}))).value();
  file.back() = '\x7f';
  EXPECT_THAT(parse_npy(file, "x").error().message, HasSubstr("no Unicode character"));
}

}  // namespace
}  // namespace tideline
