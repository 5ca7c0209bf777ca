// Goal: a folder shows what was seen, and never takes more room than it may. Method: real pictures, read again.
#include <filesystem>
#include <fstream>

#include <gmock/gmock.h>

#include "core/image/encode.h"
#include "runtime/sinks/delivery_fixture.h"
#include "runtime/sinks/event_fixture.h"
#include "runtime/sinks/marked_picture.h"

namespace tideline::answers {
namespace {

using testing::HasSubstr;

std::shared_ptr<const std::string> grey_jpeg(std::uint32_t width, std::uint32_t height) {
  const std::vector<std::uint8_t> pixels(std::size_t{3} * width * height, 128);
  const auto jpeg = encode_jpeg({width, height, 3, pixels.data()}, 90);
  return std::make_shared<const std::string>(reinterpret_cast<const char*>(jpeg->data()), jpeg->size());
}

Event seen(int number) {
  return with_result({.task = "door",
                      .source = "cam1",
                      .taken_ms = 1'735'028'102'120 + std::int64_t{1'000} * number,
                      .picture = grey_jpeg(640, 360),
                      .id = "19b-" + std::to_string(number)},
                     one_frame({box_named("person", 0.9)}));
}

class PicturesTest : public DeliveryFixture {
 protected:
  std::vector<std::string> there() const { return *list_files(path("seen")); }
  std::unique_ptr<Outlet> open_folder(Bytes bytes_max) const {
    return open({{.kind = AnswerSink::Kind::kPictures, .target = path("seen"), .bytes_max = bytes_max}});
  }
};

TEST_F(PicturesTest, ShowWhatWasFoundInTheirOwnSize) {
  const auto jpeg = marked_picture(seen(0));
  ASSERT_TRUE(jpeg) << jpeg.error().message;
  const auto picture = decode_image(std::as_bytes(std::span(*jpeg)), PixelOrder::kRgb);
  ASSERT_TRUE(picture) << picture.error().message;
  EXPECT_EQ(picture->width, 640U);
  EXPECT_EQ(picture->height, 360U);
  const auto differs = [&](std::size_t x, std::size_t y) {
    const std::uint8_t* const pixel = picture->view().pixels + 3 * (y * 640 + x);
    return std::abs(pixel[0] - 128) + std::abs(pixel[1] - 128) + std::abs(pixel[2] - 128) > 60;
  };
  EXPECT_TRUE(differs(100, 150));
  EXPECT_TRUE(differs(200, 200));
  EXPECT_FALSE(differs(200, 150));

  // A camera on its side: the boxes are those of the picture as it is to be seen.
  Event turned = seen(0);
  turned.orientation = 6;
  const auto upright = marked_picture(turned);
  ASSERT_TRUE(upright);
  EXPECT_EQ(image_info(std::as_bytes(std::span(*upright)))->width, 360U);
}

TEST_F(PicturesTest, ShowTheResultOfASecondModel) {
  const auto picture_with = [](SecondResult second) {
    Detection box = box_named("car", 0.9);
    box.second = std::make_shared<const SecondResult>(std::move(second));
    return marked_picture(with_result(seen(0), one_frame({box}))).value();
  };
  const std::string plain = picture_with({.skipped = "rate"});
  EXPECT_TRUE(picture_with({.result = Classes{.rows = {{}}, .is_text = true}}) == plain);
  EXPECT_TRUE(picture_with({.result = Classes{.rows = {{ScoredClass{.label = "AB 123"}}}, .is_text = true}}) != plain);
}

TEST_F(PicturesTest, ShowTheClassNumberWhereTheFontLacksLetters) {
  const auto picture_with = [](const std::string& label) {
    Detection box = box_named("car", 0.9);
    const ScoredClass entry{.class_id = 7, .label = label};
    box.second = std::make_shared<const SecondResult>(SecondResult{.result = Classes{.rows = {{entry}}}});
    return marked_picture(with_result(seen(0), one_frame({box}))).value();
  };
  EXPECT_TRUE(picture_with("\u732b") == picture_with("class 7"));
  EXPECT_TRUE(picture_with("g\u00e5rd") != picture_with("class 7"));
}

TEST_F(PicturesTest, TheOldestGoAndNothingElse) {
  const std::string folder = folder_.path() + "/seen";
  const auto bytes = marked_picture(seen(0))->size();
  for (const int from : {0, 5}) {
    const auto outlet = open_folder(3 * bytes + bytes / 2);
    std::ofstream(folder + "/notes.txt") << "mine";
    for (int i = from; i < from + 5; ++i) outlet->publish(0, seen(i));
    EXPECT_TRUE(delivers(*outlet, 5));
  }
  EXPECT_EQ(there(),
            (std::vector<std::string>{"20241224T081509.120-door-cam1-19b-7.jpg", "20241224T081510.120-door-cam1-19b-8.jpg",
                                      "20241224T081511.120-door-cam1-19b-9.jpg", "notes.txt"}));
}

TEST_F(PicturesTest, ADeletedFolderIsCreatedAgain) {
  const auto outlet = open_folder(1'000'000);
  std::filesystem::remove_all(path("seen"));
  outlet->publish(0, seen(0));
  ASSERT_TRUE(delivers(*outlet, 1));
  EXPECT_EQ(there().size(), 1U);
}

TEST_F(PicturesTest, ADamagedOrMissingPictureIsCountedAsLost) {
  const auto outlet = open_folder(1'000'000);
  Event damaged = seen(0);
  damaged.picture = std::make_shared<const std::string>("not a JPEG");
  outlet->publish(0, damaged);
  outlet->publish(0, {.task = "door", .source = "cam1", .line = "{}"});
  outlet->close();
  EXPECT_EQ(status(*outlet).lost, 2U);
  EXPECT_THAT(status(*outlet).error, HasSubstr("no image"));
  EXPECT_EQ(there().size(), 0U);
}

}  // namespace
}  // namespace tideline::answers
