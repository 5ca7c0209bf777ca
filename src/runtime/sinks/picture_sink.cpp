// Events as pictures in a folder: what was found is drawn on them. With a retention the oldest are deleted.
#include <algorithm>
#include <cstdio>
#include <deque>
#include <filesystem>
#include <regex>

#include <fcntl.h>
#include <fmt/format.h>

#include "core/base/name.h"
#include "core/base/text.h"
#include "core/platform/disk_room.h"
#include "core/platform/files.h"
#include "core/platform/private_folders.h"
#include "core/platform/wall_time.h"
#include "runtime/sinks/marked_picture.h"
#include "runtime/sinks/sink.h"

namespace tideline::answers {
namespace {

namespace fs = std::filesystem;

// "20261224T081502.120-door-gw1-19b4e0a3c51-2f.jpg": sorted by name they are sorted by time, and the end is the event's id.
std::string picture_name(const Event& event) {
  std::string time = time_text(event.taken_ms);
  std::erase_if(time, [](char letter) { return letter == '-' || letter == ':' || letter == 'Z'; });
  return fmt::format("{}-{}-{}{}.jpg", time, event.task, file_name_of_node(event.source),
                     is_name(event.id) ? "-" + event.id : "");
}

class PictureSink : public Sink {
 public:
  PictureSink(std::string folder, Bytes bytes_max) : folder_(std::move(folder)), bytes_max_(bytes_max) {}

  // Creates the folder if it is missing. Pictures of earlier runs count against the limit; other files are not touched.
  std::error_code open() {
    if (const std::error_code failure = make_private_folders(folder_)) return failure;
    if (bytes_max_ == 0) return {};
    const auto names = list_files(folder_);
    if (!names) return std::make_error_code(std::errc::permission_denied);
    written_.clear();
    bytes_ = 0;
    const std::regex ours("[0-9]{8}T[0-9]{6}\\.[0-9]{3}-.+\\.jpg");
    for (const std::string& name : *names)
      if (std::regex_match(name, ours)) add(name);
    return {};
  }

  Error describe(const std::error_code& failure) const {
    return {ErrorCode::kInvalidArgument,
            fmt::format("cannot write images to {}: {}", printable(folder_, 400), failure.message())};
  }

  std::vector<Reply> send(EventBatch events, const CancelToken& /*cancel*/) override {
    const Event& event = *events.front();
    if (!event.picture)
      return {
          Reply::rejected("the event has no image: no frame was kept, or the input is not a single image, or a node "
                          "stored the result before a sink asked for images")};
    const auto picture = marked_picture(event);
    if (!picture) return {Reply::rejected(picture.error().message)};
    if (const Status room = check_disk_room(folder_, picture->size()); !room) return {Reply::retry(room.error().message)};
    std::error_code failure;
    if (!fs::is_directory(folder_, failure)) failure = open();
    if (!failure) failure = write(picture_name(event), *picture);
    if (!failure) return {Reply::accepted()};
    return {is_transient_disk_error(failure.value()) ? Reply::retry(describe(failure).message)
                                                     : Reply::rejected(describe(failure).message)};
  }

 private:
  struct Written {
    std::string name;
    Bytes bytes = 0;
  };

  void add(const std::string& name) {
    std::error_code gone;
    const auto size = fs::file_size(folder_ + "/" + name, gone);
    written_.push_back({name, gone ? 0 : size});
    bytes_ += written_.back().bytes;
  }

  // Appears whole. A picture that is lost with the power is no loss that is worth waiting for the disk.
  std::error_code write(const std::string& name, const std::string& jpeg) {
    const std::string path = folder_ + "/" + name;
    const std::string part = path + ".part";
    std::error_code error;
    const int created =
        ::open(part.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, is_shared_with_group(folder_) ? 0640 : 0600);
    std::FILE* const file = created < 0 ? nullptr : ::fdopen(created, "w");
    if (file == nullptr || std::fwrite(jpeg.data(), 1, jpeg.size(), file) != jpeg.size())
      error = {errno, std::generic_category()};
    if (file != nullptr && std::fclose(file) != 0 && !error) error = {errno, std::generic_category()};
    if (!error) fs::rename(part, path, error);
    if (error) {
      std::error_code ignored;
      fs::remove(part, ignored);
      return error;
    }
    if (bytes_max_ > 0) add(name);
    while (written_.size() > 1 && bytes_ > bytes_max_) {
      bytes_ -= written_.front().bytes;
      fs::remove(folder_ + "/" + written_.front().name, error);
      written_.pop_front();
    }
    return {};
  }

  const std::string folder_;
  const Bytes bytes_max_;
  std::deque<Written> written_;  // the oldest first
  Bytes bytes_ = 0;
};

}  // namespace

Result<std::unique_ptr<Sink>> open_picture_sink(const std::string& folder, Bytes bytes_max) {
  auto sink = std::make_unique<PictureSink>(folder, bytes_max);
  if (const std::error_code failure = sink->open(); failure && !is_transient_disk_error(failure.value()))
    return sink->describe(failure);
  return std::unique_ptr<Sink>(std::move(sink));
}

}  // namespace tideline::answers
