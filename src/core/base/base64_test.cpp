// Base64 against the vectors of RFC 4648, and as tools wrap it.
#include "core/base/base64.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

TEST(Base64, EqualsTheVectorsOfTheStandard) {
  for (const auto& [bytes, text] : {std::pair<std::string, std::string>{"", ""},
                                    {"f", "Zg=="},
                                    {"fo", "Zm8="},
                                    {"foo", "Zm9v"},
                                    {"foob", "Zm9vYg=="},
                                    {"foobar", "Zm9vYmFy"},
                                    {std::string("\xfb\xff\0", 3), "+/8A"}}) {
    EXPECT_EQ(to_base64(bytes), text);
    EXPECT_EQ(from_base64(text), bytes);
  }
}

TEST(Base64, LineBreaksAndMissingPaddingAreAccepted) {
  for (const char* text : {"Zm9vYg", "Zm9v\nYg==\n", " Zm\r\n9vYg=\r\n="}) EXPECT_EQ(from_base64(text), "foob") << text;
}

TEST(Base64, OtherTextIsRefused) {
  for (const char* text : {"Z", "Zm9v-_8A", "Zm9v----", "Zg==Zg==", "Zg===", "Zm9\xe4", "data:image/png;base64,Zg=="})
    EXPECT_EQ(from_base64(text), std::nullopt) << text;
}

}  // namespace
}  // namespace tideline
