// Reads a message's fields in their order, independently of src/net/wire, to check it against what a release accepted.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

namespace tideline::releases {

class Fields {
 public:
  explicit Fields(std::span<const std::byte> meta) : left_(meta) {}

  std::uint64_t number(std::size_t bytes) {
    std::uint64_t value = 0;
    const auto taken = take(bytes);
    for (std::size_t i = taken.size(); i-- > 0;) value = value << 8 | static_cast<std::uint64_t>(taken[i]);
    return value;
  }
  std::uint64_t u8() { return number(1); }
  std::uint64_t u16() { return number(2); }
  std::uint64_t u32() { return number(4); }
  std::uint64_t u64() { return number(8); }
  void u64s(int count) {
    while (count-- > 0) u64();
  }
  bool flag() {
    const std::uint64_t value = u8();
    need(value <= 1);
    return value == 1;
  }
  void hash() { take(32); }
  // 1 to 63 letters, digits, dots, dashes and underscores.
  bool name(bool may_be_empty = false) {
    const auto text = take(u8());
    need(text.size() <= 63 && (may_be_empty || !text.empty()));
    for (const std::byte byte : text) {
      const char c = static_cast<char>(byte);
      need((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == '_' || c == '-');
    }
    return !text.empty();
  }
  std::string text(std::size_t max) {
    const auto bytes = take(u16());
    need(bytes.size() <= max);
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
  }
  bool printable() {
    const std::string words = text(512);
    need(std::all_of(words.begin(), words.end(), [](char c) { return c >= 0x20 && c <= 0x7e; }));
    return !words.empty();
  }
  std::uint64_t list(std::uint64_t max, const std::function<void()>& each) {
    const std::uint64_t count = u16();
    need(count <= max && count <= left_.size());
    for (std::uint64_t i = 0; i < count && is_right_; ++i) each();
    return count;
  }
  std::vector<std::string> names() {
    std::vector<std::string> all;
    list(tensors_max, [&] { all.push_back(text(4096)); });
    return all;
  }
  void need(bool right) { is_right_ = is_right_ && right; }
  bool at_end() const { return left_.empty(); }
  // Everything was as the release knew it, and nothing is left over.
  bool end() const { return is_right_ && at_end(); }
  std::span<const std::byte> take(std::uint64_t count) {
    need(count <= left_.size());
    if (!is_right_) return {};
    const auto taken = left_.first(static_cast<std::size_t>(count));
    left_ = left_.subspan(static_cast<std::size_t>(count));
    return taken;
  }

  std::uint64_t tensors_max = 64;  // in one list

 private:
  std::span<const std::byte> left_;
  bool is_right_ = true;
};

// Parts that the messages of several releases share. tensors() returns the payload that they announce.
std::uint64_t tensors(Fields& f, bool may_be_coded);
void stages(Fields& f, std::uint64_t* count = nullptr);
void node_status(Fields& f);

}  // namespace tideline::releases
