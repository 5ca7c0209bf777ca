// Goal: frames come out of a stream as they were put in, whatever pieces it comes in, and nothing that it holds breaks the
// reader. Method: real JPEGs, PNGs by their grammar, arrays.
#include "runtime/camera/frame_cutter.h"

#include <algorithm>

#include <gmock/gmock.h>

#include "runtime/camera/sample_frames.h"

namespace tideline::camera {
namespace {

using namespace samples;
using testing::HasSubstr;

// Everything that is cut, and what is said of the rest.
std::vector<std::string> cut(const std::string& stream, std::size_t piece, std::size_t most = 1 << 20) {
  FrameCutter cutter(most);
  std::vector<std::string> cuts;
  const auto take_all = [&] {
    while (const auto next = cutter.next()) cuts.push_back(next->damage.empty() ? next->frame : "damage: " + next->damage);
  };
  for (std::size_t at = 0; at < stream.size(); at += piece) {
    cutter.add(std::string_view(stream).substr(at, piece));
    take_all();
  }
  cutter.end();
  take_all();
  return cuts;
}

TEST(FrameCutter, EveryFrameWhateverThePieces) {
  const std::vector<std::string> frames{jpeg(40, 1), png(), npy(1), jpeg(64, 2, true), with_thumbnail(jpeg(16, 3)),
                                        npy(2),      png()};
  std::string stream;
  for (const std::string& frame : frames) stream += frame;
  for (const std::size_t piece : {std::size_t{1}, std::size_t{7}, std::size_t{4096}, stream.size()})
    EXPECT_EQ(cut(stream, piece), frames) << piece;
}

TEST(FrameCutter, ZerosAndTextBetweenFramesArePadding) {
  const std::string part = "\r\n--frame\r\nContent-Type: image/jpeg\r\nContent-Length: 1234\r\n\r\n";
  for (const std::string& gap : {std::string(100'000, '\0'), part, std::string("\0\0\n", 3)}) {
    const std::vector<std::string> frames{jpeg(40, 1), with_thumbnail(jpeg(16, 3)), png(), npy(1), jpeg(8, 2)};
    std::string stream = gap;
    for (const std::string& frame : frames) stream += frame + gap;
    for (const std::size_t piece : {7, 4096}) EXPECT_EQ(cut(stream, piece), frames) << piece;
  }
}

// Cameras forget the end marker, or the last bytes; whether there are enough of them the decoder says.
TEST(FrameCutter, AJpegEndsWhereTheNextOneBegins) {
  const std::string whole = jpeg(32, 4);
  for (const std::size_t lost : {std::size_t{1}, std::size_t{2}, std::size_t{50}}) {
    const std::string cut_off = whole.substr(0, whole.size() - lost);
    for (const std::size_t piece : {1, 64, 100'000})
      EXPECT_EQ(cut(cut_off + whole + cut_off + cut_off, piece), (std::vector<std::string>{cut_off, whole, cut_off, cut_off}))
          << lost;
  }
}

TEST(FrameCutter, AStreamThatBreaksOff) {
  for (const std::string& frame : {png(), npy(1)})
    for (const std::size_t left : {std::size_t{9}, frame.size() / 2, frame.size() - 1}) {
      const auto cuts = cut(frame + frame.substr(0, left), 64);
      ASSERT_EQ(cuts.size(), 2u) << left;
      EXPECT_EQ(cuts[0], frame);
      EXPECT_THAT(cuts[1], HasSubstr("cut off after " + std::to_string(left) + " bytes"));
    }
}

TEST(FrameCutter, AStreamThatIsJoinedInItsMiddle) {
  for (const bool has_thumbnail : {false, true}) {
    const std::string first = has_thumbnail ? with_thumbnail(jpeg(32, 4)) : jpeg(32, 4);
    for (const std::size_t lost : {std::size_t{1}, std::size_t{3}, std::size_t{20}, first.size() - 3}) {
      const auto cuts = cut(first.substr(lost) + first + jpeg(8, 5), 64);
      ASSERT_EQ(cuts.size(), 3u) << lost;
      EXPECT_THAT(cuts[0], HasSubstr("found other data"));
      EXPECT_EQ(cuts[1], first);
      EXPECT_EQ(cuts[2], jpeg(8, 5));
    }
  }
}

TEST(FrameCutter, ItSaysWhatIsWrongAndGoesOn) {
  const auto said = [](const std::string& bytes) {
    const auto cuts = cut(bytes + png() + png(), 100);
    EXPECT_EQ(cuts.size(), 3u);
    EXPECT_EQ(cuts.back(), png());
    return cuts.front();
  };
  EXPECT_THAT(said("GIF89a\x80\x02\xe0"), HasSubstr("expected a JPEG, a PNG or an .npy array"));
  EXPECT_THAT(said(std::string(5000, 'x')), HasSubstr("other data"));
  EXPECT_THAT(said("\x89PNX"), HasSubstr("other data"));
  EXPECT_THAT(said("\xff\xd8\xff\x12\x34"), HasSubstr("a JPEG has an invalid marker"));
  EXPECT_THAT(said(std::string("\xff\xd8\xff\xe0\x00\x01", 6)), HasSubstr("invalid segment length"));
  EXPECT_THAT(said(std::string("\xff\xd8\xff\xe0\x00\x04zz1", 9)), HasSubstr("is missing a marker"));
  EXPECT_THAT(said("\x89PNG\r\n\x1a\n" + chunk("ID1T", "")), HasSubstr("invalid"));
  EXPECT_THAT(said("\x89PNG\r\n\x1a\n" + chunk("IEND", "ab")), HasSubstr("an end chunk"));
  EXPECT_THAT(said("\x93NUMPY\x09..........."), HasSubstr("version 9"));
}

TEST(FrameCutter, ALargeFrameIsPassedOverBeforeItIsThere) {
  const auto next = jpeg(8, 1);
  const auto found = cut(jpeg(200, 5) + next + next, 100, 2000);
  ASSERT_EQ(found.size(), 3u);
  EXPECT_THAT(found[0], HasSubstr("larger than"));
  EXPECT_EQ(found[1], next);
  EXPECT_EQ(found[2], next);
  // A chunk, and an array, that promise more than there may be.
  const std::string promises(
      "\x89PNG\r\n\x1a\n\x7f\xff\xff\xff"
      "IDAT",
      16);
  EXPECT_THAT(cut(promises, 100).front(), HasSubstr("larger than"));
  std::string array = npy(1);
  array.replace(array.find("(2,3,)"), 6, "(2000,3000)");
  EXPECT_THAT(cut(array, 100, 1 << 20).front(), HasSubstr("larger than"));
}

// Any damage in one place costs the frames that it touches and the next one, and no thumbnail takes their place.
TEST(FrameCutter, DamageCostsOneFrameAndItsNeighbour) {
  const std::string thumbnail = jpeg(8, 1);
  std::mt19937 random(1);
  const auto below = [&](std::size_t end) { return std::uniform_int_distribution<std::size_t>(0, end - 1)(random); };
  for (int seed = 0; seed < 4000; ++seed) {
    random.seed(static_cast<unsigned>(seed));
    std::vector<std::string> frames;
    std::vector<std::size_t> starts;
    std::string stream;
    const std::size_t kind = below(4);
    for (unsigned n = 0; n < 8; ++n) {
      const std::size_t own = kind == 3 ? below(3) : kind;
      const int side = 8 + static_cast<int>(below(24));
      frames.push_back(own == 0   ? with_thumbnail(jpeg(side, 100 + n, below(4) == 0))
                       : own == 1 ? png() + std::string()
                                  : npy(static_cast<float>(n)));
      if (own == 1) frames.back().replace(frames.back().find("\1\1\1\1"), 1, 1, static_cast<char>('a' + n));
      starts.push_back(stream.size());
      stream += frames.back();
    }
    const std::size_t at = below(stream.size()), length = 1 + below(below(2) == 0 ? 4 : 60);
    std::size_t end = at;
    std::string noise;
    for (std::size_t n = 0; n < length; ++n) noise += static_cast<char>(below(256));
    const std::size_t how = below(3);
    if (how == 0) stream.insert(at, noise);
    if (how == 1) stream.erase(at, length);
    if (how == 2) stream.replace(at, length, noise);
    if (how > 0) end = at + length - 1;
    const auto cuts = cut(stream, 1 + below(5000));
    std::size_t next = 0;
    for (std::size_t n = 0; n < frames.size(); ++n) {
      const auto found = std::find(cuts.begin() + static_cast<std::ptrdiff_t>(next), cuts.end(), frames[n]);
      if (found != cuts.end()) {
        next = static_cast<std::size_t>(found - cuts.begin()) + 1;
        continue;
      }
      const auto last = std::upper_bound(starts.begin(), starts.end(), end) - starts.begin();  // behind the last one touched
      const bool is_near = starts[n] + frames[n].size() >= at && static_cast<std::ptrdiff_t>(n) <= last;
      ASSERT_TRUE(is_near) << "seed " << seed << ": frame " << n << " was lost to damage of kind " << how << " at " << at
                           << " to " << end;
    }
    ASSERT_EQ(std::count(cuts.begin(), cuts.end(), thumbnail), 0) << "seed " << seed;
    ASSERT_LE(cuts.size(), frames.size() + 3) << "seed " << seed;
  }
}

// An index of the Multi-Picture Format that lists one further image.
std::string listing(const std::string& file, std::size_t size) {
  using namespace std::string_literals;
  const std::string index = "MPF\0MM\0*\0\0\0\x08\0\x01\xb0\x02\0\x07\0\0\0\x20\0\0\0\x1a"s + std::string(4 + 16 + 6, '\0') +
                            static_cast<char>(size >> 8) + static_cast<char>(size & 0xff) + std::string(8, '\0');
  return file.substr(0, 2) + "\xff\xe2\0"s + static_cast<char>(index.size() + 2) + index + file.substr(2);
}

TEST(FrameCutter, TheFurtherImagesOfAFileAreNoFrames) {
  const std::string gain_map = jpeg(8, 1), photo = listing(jpeg(64, 2), gain_map.size());
  for (const std::size_t piece : {1, 100'000}) {
    EXPECT_EQ(cut(photo + gain_map + photo + gain_map + gain_map, piece), (std::vector{photo, photo, gain_map}));
    EXPECT_EQ(cut(photo + photo + gain_map, piece), (std::vector{photo, photo})) << "an editor has removed the first one's";
  }
}

TEST(FrameCutter, ATrailerBehindAJpegIsNoDamage) {
  const std::vector<std::string> frames{jpeg(40, 1), with_thumbnail(jpeg(16, 3)), jpeg(8, 2)};
  for (const std::string& trailer :
       {std::string("dhav\x11\x82\x01\x00", 8), std::string("\xff\x12\x34"), std::string(100, '\xff')}) {
    std::string stream;
    for (const std::string& frame : frames) stream += frame + trailer + "\r\n--boundary\r\n\r\n";
    for (const std::size_t piece : {1, 4096}) EXPECT_EQ(cut(stream, piece), frames) << piece;
  }
  EXPECT_THAT(cut(frames[0] + std::string(500, '\x80'), 64), testing::ElementsAre(frames[0], HasSubstr("other data")));
}

TEST(FrameCutter, AnotherFormatIsNamed) {
  const std::string webp = std::string("RIFF\x84\0\0\0WEBPVP8 ", 16) + std::string(124, '\x80');
  for (const std::size_t piece : {1, 4096})
    for (const std::string before : {"", "--boundary\r\n\r\n"})
      EXPECT_THAT(cut(before + webp, piece), testing::ElementsAre(HasSubstr("WebP image: save it as JPEG or PNG")));
}

TEST(FrameCutter, StrayBytesBetweenSegmentsStayInTheFrame) {
  std::string padded = jpeg(32, 4);
  padded.insert(padded.find("\xff\xdb"), std::string(3, '\0'));
  for (const std::size_t piece : {1, 4096}) EXPECT_THAT(cut(padded + padded, piece), testing::ElementsAre(padded, padded));
}

}  // namespace
}  // namespace tideline::camera
