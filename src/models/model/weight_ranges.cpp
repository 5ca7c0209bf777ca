#include "models/model/weight_ranges.h"

#include <optional>
#include <string>

#include <google/protobuf/descriptor.h>
#include <onnx/onnx_pb.h>

#include "core/base/limits.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

// Reads protobuf's wire format forwards.
class FieldCursor {
 public:
  struct Field {
    int number = 0;
    std::uint64_t length = 0;  // of a length-delimited field, whose content is next; other fields have been skipped
  };

  FieldCursor(const ByteSource& file, std::uint64_t at) : file_(file), at_(at) {}
  std::uint64_t at() const { return at_; }
  void skip(std::uint64_t bytes) { at_ += bytes; }

  // Nothing if it is malformed or reaches past `end`.
  std::optional<Field> next(std::uint64_t end) {
    const auto tag = varint();
    if (!tag || *tag >> 3U == 0 || *tag >> 3U > google::protobuf::FieldDescriptor::kMaxNumber) return std::nullopt;
    std::optional<std::uint64_t> length = 0;
    switch (*tag & 7U) {
      case 0:
        if (!varint()) return std::nullopt;
        break;
      case 1: skip(sizeof(std::uint64_t)); break;
      case 2: length = varint(); break;
      case 5: skip(sizeof(std::uint32_t)); break;
      default: return std::nullopt;
    }
    if (!length || at_ > end || *length > end - at_) return std::nullopt;
    return Field{static_cast<int>(*tag >> 3U), *length};
  }

 private:
  static constexpr std::uint64_t kWindowBytes = 4096;

  std::optional<std::uint64_t> varint() {
    std::uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && at_ < file_.size(); shift += 7) {
      if (at_ >= window_begin_ + window_.size()) {
        auto window = file_.slice(at_, kWindowBytes).read();
        if (!window) break;
        window_ = std::move(*window);
        window_begin_ = at_;
      }
      const auto byte = static_cast<unsigned char>(window_[at_++ - window_begin_]);
      value |= std::uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) return value;
    }
    return std::nullopt;
  }

  const ByteSource& file_;
  std::uint64_t at_;
  std::uint64_t window_begin_ = 0;
  std::string window_;
};

}  // namespace

std::vector<ByteRange> weight_ranges(const ByteSource& file, std::uint64_t bytes_min) {
  struct Message {
    const google::protobuf::Descriptor* type;
    std::uint64_t end;
  };
  std::vector<ByteRange> ranges;
  const auto begin = onnx_offset(file);
  if (!begin) return ranges;
  FieldCursor cursor(file, *begin);
  std::vector<Message> open{{onnx::ModelProto::descriptor(), file.size()}};
  while (!open.empty() && open.size() <= limits::kProtobufDepthMax) {
    const Message message = open.back();
    if (cursor.at() == message.end) {
      open.pop_back();
      continue;
    }
    const auto field = cursor.next(message.end);
    if (!field) break;
    const auto* known = field->length < bytes_min ? nullptr : message.type->FindFieldByNumber(field->number);
    if (known != nullptr && known->message_type() != nullptr) {
      open.push_back({known->message_type(), cursor.at() + field->length});
      continue;
    }
    if (known != nullptr && message.type == onnx::TensorProto::descriptor()) ranges.push_back({cursor.at(), field->length});
    cursor.skip(field->length);
  }
  return ranges;
}

}  // namespace tideline
