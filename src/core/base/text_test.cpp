// Goal: names in any script are shown as they are, and nothing that is shown can steer a terminal.
#include <gtest/gtest.h>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline {
namespace {

TEST(Printable, KeepsEveryScript) {
  for (const std::string_view name : {"T\u00fcr.onnx", "\u5c64_2", "Gr\u00f6\u00dfe", "\u043a\u0430\u043c\u0435\u0440\u0430",
                                      "\u0915\u0948\u092e\u0930\u093e", "cam\u00e9ra \U0001f4f7", "e\u0301"}) {
    EXPECT_EQ(printable(name), name);
    EXPECT_EQ(terminal_safe(name), name);
  }
}

TEST(Printable, IsOneLineWithoutWhatATerminalObeys) {
  EXPECT_EQ(printable("a\nb\tc\x1b[31m\x7f"), "a?b?c?[31m?");
  EXPECT_EQ(printable("abc\u202egnp.exe"), "abc?gnp.exe");
  EXPECT_EQ(printable("a\u2066b\u200fc\u061cd\u009be"), "a?b?c?d?e");
  EXPECT_EQ(printable("caf\xe9 \xc3"), "caf? ?");
}

// Whatever the length, what is left is a beginning of the text, well-formed, and no longer than allowed.
TEST(Printable, IsCutBetweenCharacters) {
  const std::string_view text = "a\u00e9\u5c64\U0001f4f7z";
  for (std::size_t max = 0; max < text.size(); ++max) {
    const std::string cut = printable(text, max);
    ASSERT_TRUE(cut.ends_with("...")) << max;
    const std::string_view head = std::string_view(cut).substr(0, cut.size() - 3);
    EXPECT_LE(head.size(), max);
    EXPECT_GT(head.size() + 4, max) << "a character has at most four bytes";
    EXPECT_TRUE(is_utf8(head));
    EXPECT_TRUE(text.starts_with(head));
  }
  EXPECT_EQ(printable(text, text.size()), text);
}

TEST(Characters, TakeTheirRoomOnATerminal) {
  EXPECT_EQ(display_width("camera"), 6u);
  EXPECT_EQ(display_width("T\u00fcr"), 3u);
  EXPECT_EQ(display_width("Tu\u0308r"), 3u) << "as macOS writes names of files";
  EXPECT_EQ(display_width("\u5c64_2"), 4u);
  EXPECT_EQ(display_width("\xff?"), 2u);
}

TEST(Characters, AreWrittenAsTheyWereRead) {
  for (char32_t code = 0; code <= 0x10ffff; code += code < 0x11000 ? 1 : 251) {
    if (code >= 0xd800 && code < 0xe000) continue;
    std::string text;
    append_utf8(text, code);
    ASSERT_EQ(utf8_length(text, 0), text.size()) << static_cast<unsigned>(code);
    ASSERT_EQ(code_point(text), code);
  }
}

}  // namespace
}  // namespace tideline
