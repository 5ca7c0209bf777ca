#include "orders.h"

#include <array>
#include <cerrno>
#include <utility>

#include <fcntl.h>
#include <unistd.h>

#include "runtime/camera/camera_link.h"
#include "runtime/camera/frame_scale.h"

namespace tideline::camera {
namespace {

// Above the longest address and the longest demand.
constexpr std::size_t kOrderBytesMax = 2 * kScalesMax * kScaleBytesMax;

}  // namespace

Result<CameraSettings> Orders::read_settings() {
  const std::string numbers = read_line().value_or("");
  const std::string address = read_line().value_or("");
  const auto key_rule = parse_key_rule(read_line().value_or(""));
  if (!key_rule) return Error{ErrorCode::kInvalidArgument, "expected settings as `tideline` writes them"};
  key_rule_ = *key_rule;
  if (const auto demand = read_line()) set_demand(*demand);
  ::fcntl(STDIN_FILENO, F_SETFL, O_NONBLOCK);
  return parse_settings(numbers + '\n' + address);
}

const Outputs& Orders::outputs() {
  while (const auto demand = read_line()) set_demand(*demand);
  return outputs_;
}

std::optional<std::string> Orders::read_line() {
  std::size_t end = 0;
  while ((end = unread_.find('\n')) == std::string::npos) {
    if (unread_.size() > kOrderBytesMax) return std::nullopt;
    std::array<char, 1024> piece{};
    const ssize_t got = ::read(STDIN_FILENO, piece.data(), piece.size());
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return std::nullopt;
    unread_.append(piece.data(), static_cast<std::size_t>(got));
  }
  std::string line = unread_.substr(0, end);
  unread_.erase(0, end + 1);
  return line;
}

void Orders::set_demand(const std::string& line) {
  // Whole frames serve every reader.
  outputs_ = {};
  const auto demand = parse_demand(line);
  if (!demand) return;
  outputs_.whole = demand->whole || demand->scales.empty();
  for (const std::string& scale : demand->scales) {
    if (auto section = parse_input_section_json(scale))
      outputs_.scales.push_back({scale, std::move(*section)});
    else
      outputs_.whole = true;
  }
}

}  // namespace tideline::camera
