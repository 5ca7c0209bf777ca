// Events as lines in a file, a FIFO or standard output. The name is looked up before each batch, so a file that was rotated or
// deleted is opened again.
#include <climits>
#include <filesystem>
#include <system_error>

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/text.h"
#include "core/platform/descriptor.h"
#include "core/platform/disk_room.h"
#include "core/platform/private_folders.h"
#include "runtime/sinks/sink.h"

namespace tideline::answers {
namespace {

// How soon a write to a full pipe notices a cancellation.
constexpr int kPipePollMs = 100;

class FileSink : public Sink {
 public:
  FileSink(std::string path, Bytes bytes_max) : path_(std::move(path)), is_stdout_(path_ == "-"), bytes_max_(bytes_max) {}

  // Returns 0 or an errno.
  int open() {
    // A file that follows another, as after a rotation, keeps what the owner has granted.
    const mode_t mode = S_ISREG(opened_.st_mode) ? opened_.st_mode & 0666 : 0600;
    // Standard output gets a descriptor of its own, because `run` redirects the original.
    file_.reset(is_stdout_ ? ::fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0)
                           : ::open(path_.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_CLOEXEC, mode));
    if (!file_ || ::fstat(file_.get(), &opened_) != 0) return errno;
    is_torn_ = is_own_file() && ends_inside_line();
    return 0;
  }

  std::string describe(int error) const {
    return fmt::format("cannot write {}: {}", is_stdout_ ? "standard output" : printable(path_, 400),
                       error == ENXIO ? "the FIFO has no reader" : std::generic_category().message(error));
  }

  std::vector<Reply> send(EventBatch events, const CancelToken& cancel) override {
    if (const int error = follow_name()) return {Reply::retry(describe(error))};
    std::string text = is_torn_ ? "\n" : "";
    std::size_t whole = text.size();
    for (const Event* event : events) text.append(event->line).push_back('\n');
    if (const Status room = is_own_file() ? check_disk_room(path_, text.size()) : Status(); !room)
      return {Reply::retry(room.error().message)};
    std::size_t written = 0;
    const int error = write(text, written, cancel);

    std::vector<Reply> replies;
    for (const Event* event : events) {
      if (whole + event->line.size() + 1 > written) break;
      whole += event->line.size() + 1;
      replies.push_back(Reply::accepted());
    }
    if (written > 0) is_torn_ = written > whole && !cut_off(written - whole);
    if (error == 0) return replies;
    // Standard output cannot be reopened after its reader has closed it.
    if (is_stdout_ && error == EPIPE) {
      replies.resize(events.size(), Reply::rejected(describe(error)));
      return replies;
    }
    if (!is_stdout_) file_.reset();
    replies.push_back(Reply::retry(describe(error)));
    return replies;
  }

 private:
  // A regular file that may be truncated and renamed; /dev/stdout can lead to a regular file, too.
  bool is_own_file() const { return !is_stdout_ && S_ISREG(opened_.st_mode) && !path_.starts_with("/dev/std"); }

  bool ends_inside_line() const {
    const Descriptor reader(::open(path_.c_str(), O_RDONLY | O_CLOEXEC));
    char last = '\n';
    return reader && opened_.st_size > 0 && ::pread(reader.get(), &last, 1, opened_.st_size - 1) == 1 && last != '\n';
  }

  // Makes file_ the file that has the name now. At half of the retention it becomes FILE.1, and replaces the last one.
  // Returns 0 or an errno.
  int follow_name() {
    if (is_stdout_) return 0;
    struct stat named {};
    if (file_ && ::stat(path_.c_str(), &named) == 0 && named.st_dev == opened_.st_dev && named.st_ino == opened_.st_ino) {
      opened_.st_mode = named.st_mode;
      const bool is_due = bytes_max_ > 0 && static_cast<Bytes>(named.st_size) >= bytes_max_ / 2;
      if (!is_due || !is_own_file() || ::rename(path_.c_str(), (path_ + ".1").c_str()) != 0) return 0;
    }
    if (const int error = open(); error != ENOENT) return error;
    const std::error_code failure = make_private_folders(std::filesystem::path(path_).parent_path());
    return failure ? failure.value() : open();
  }

  // Returns 0 or an errno.
  int write(std::string_view text, std::size_t& written, const CancelToken& cancel) const {
    const bool may_block = !S_ISREG(opened_.st_mode);
    while (written < text.size()) {
      if (may_block) {
        if (cancel.cancelled()) return ECANCELED;
        pollfd writable{file_.get(), POLLOUT, 0};
        if (::poll(&writable, 1, kPipePollMs) <= 0) continue;
      }
      // Standard output is shared, so it stays blocking; a writable pipe takes PIPE_BUF bytes at once.
      const std::string_view piece = text.substr(written, may_block ? PIPE_BUF : text.size());
      const ssize_t count = ::write(file_.get(), piece.data(), piece.size());
      if (count < 0 && errno != EINTR && errno != EAGAIN) return errno;
      if (count > 0) written += static_cast<std::size_t>(count);
    }
    return 0;
  }

  // Removes the half line that a failed write has left at the end.
  bool cut_off(std::size_t bytes) const {
    struct stat now {};
    return is_own_file() && ::fstat(file_.get(), &now) == 0 &&
           ::ftruncate(file_.get(), now.st_size - static_cast<off_t>(bytes)) == 0;
  }

  const std::string path_;
  const bool is_stdout_;
  const Bytes bytes_max_;
  Descriptor file_;
  struct stat opened_ {};
  bool is_torn_ = false;  // the file ends inside a line
};

}  // namespace

Result<std::unique_ptr<Sink>> open_file_sink(const std::string& path, Bytes bytes_max) {
  auto sink = std::make_unique<FileSink>(path, bytes_max);
  if (const int error = sink->open(); error != 0 && !is_transient_disk_error(error) && error != ENXIO)
    return Error{ErrorCode::kInvalidArgument, sink->describe(error)};
  return std::unique_ptr<Sink>(std::move(sink));
}

}  // namespace tideline::answers
