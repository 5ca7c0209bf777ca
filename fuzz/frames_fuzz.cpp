// Any bytes as a stream of frames: in whatever pieces it comes, the same frames and the same damage are found; frames are parts
// of the stream, one behind the other; and whole frames behind the bytes are found, but for the one that touches them.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <vector>

#include "runtime/camera/frame_cutter.h"

using namespace tideline;

namespace {

using Cut = camera::FrameCutter::Cut;

constexpr std::size_t kFrameBytesMax = 1 << 16;
// After more false starts, the cutter may skip kFrameBytesMax (frame_cutter.h).
constexpr std::size_t kFalseStartsMax = 16;

std::size_t count_starts(std::string_view stream) {
  std::size_t count = 0;
  for (const std::string_view start : {"\xff\xd8\xff", "\x89PNG\r\n\x1a\n", "\x93NUMPY"})
    for (std::size_t at = stream.find(start); at != std::string_view::npos; at = stream.find(start, at + 1)) ++count;
  return count;
}

std::vector<Cut> cut(std::string_view stream, std::size_t piece) {
  camera::FrameCutter cutter(kFrameBytesMax);
  std::vector<Cut> cuts;
  const auto take_all = [&] {
    while (auto next = cutter.next()) cuts.push_back(std::move(*next));
  };
  for (std::size_t at = 0; at < stream.size(); at += piece) {
    cutter.add(stream.substr(at, piece));
    take_all();
  }
  cutter.end();
  take_all();
  return cuts;
}

// A picture by its grammar, which no bytes of the fuzzer hold by chance.
std::string picture(char number) {
  std::string bytes("\x89PNG\r\n\x1a\n\0\0\0\x10IDAT", 16);
  return bytes + std::string(15, 'f') + number + std::string("crc!\0\0\0\0IENDcrc!", 16);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view stream(reinterpret_cast<const char*>(data), size);
  const std::vector<Cut> whole = cut(stream, size + 1);
  if (cut(stream, 1) != whole || cut(stream, 13) != whole) std::abort();
  std::size_t at = 0;
  for (const Cut& each : whole) {
    if (each.frame.empty() == each.damage.empty()) std::abort();
    at = stream.find(each.frame, at);
    if (at == std::string_view::npos) std::abort();
    at += each.frame.size();
  }
  // The bytes stand between pictures: the neighbour may be lost, and nothing else. Zeros fill what the cutter may skip.
  std::string with_others = picture('1') + std::string(stream);
  if (count_starts(stream) > kFalseStartsMax) with_others.append(kFrameBytesMax, '\0');
  for (const char number : {'2', '3', '4'}) with_others += picture(number);
  const std::vector<Cut> found = cut(with_others, 4096);
  if (found.size() < 3 || found.front().frame != picture('1') || found.back().frame != picture('4') ||
      found[found.size() - 2].frame != picture('3'))
    std::abort();
  return 0;
}
