// Goal: what a recogniser says becomes the text that stands there. Method: rows of probabilities by hand.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/load/text_reader.h"
#include "models/model/test_models.h"

namespace tideline {
namespace {

// One row for each letter of `path`: '-' is class 0, 'a' and 'b' are characters, ' ' is the class beyond them.
TextLine decode(std::string_view path, float certainty) {
  std::vector<float> rows;
  for (const char step : path) {
    const std::size_t best = step == '-' ? 0 : step == ' ' ? 3 : static_cast<std::size_t>(step - 'a' + 1);
    for (std::size_t i = 0; i < 4; ++i) rows.push_back(i == best ? certainty : (1 - certainty) / 3);
  }
  return decode_line(rows, 4, {"a", "b"});
}

TEST(TextReader, NeighboursAreOneUnlessNothingStandsBetweenThem) {
  EXPECT_EQ(decode("aa--ab b-b", 0.75F).text, "aab bb");
  EXPECT_NEAR(decode("aa--ab b-b", 0.75F).score, 0.75, 1e-6);
  EXPECT_EQ(decode("----", 0.75F).text, "");
  EXPECT_EQ(decode("----", 0.75F).score, 0);
  EXPECT_EQ(decode_line({}, 0, {}).text, "");
}

TEST(TextReader, TakesTheCharactersThatTheNetworkLists) {
  const TempFolder folder = TempFolder::make("tideline-reader-test").value();
  onnx::ModelProto proto = test::chain_model(1);
  const auto list = [&] {
    const std::string path = folder.path() + "/rec.onnx";
    EXPECT_TRUE(write_file_atomic(path, proto.SerializeAsString()));
    return characters_in(path).value();
  };
  EXPECT_EQ(list(), "");
  EXPECT_THAT(TextReader::load(folder.path() + "/rec.onnx", "").error().message, testing::HasSubstr("lists no characters"));
  auto* entry = proto.add_metadata_props();
  entry->set_key("character");
  entry->set_value("a\nb");
  EXPECT_EQ(list(), "a\nb");
}

}  // namespace
}  // namespace tideline
