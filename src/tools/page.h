// A page of the manual, written for man(7) or as Markdown. All texts are plain: a page escapes what
// its form would take for markup. Any thread.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast::server {

// Labels with their texts, such as "Default" and "6379".
using Facts = std::vector<std::pair<std::string_view, std::string>>;

class Page {
 public:
  virtual ~Page() = default;

  virtual void Section(std::string_view heading) = 0;
  virtual void Subsection(std::string_view heading) = 0;
  virtual void Paragraph(std::string_view text) = 0;
  // A term and its explanation.
  virtual void Item(std::string_view term, std::string_view text) = 0;
  // The same for something that other pages link to. `arguments` follow its name, and may be empty.
  virtual void Entry(std::string_view name, std::string_view arguments, std::string_view text,
                     const Facts& facts) = 0;
};

class RoffPage final : public Page {
 public:
  // `name` is that of the file, such as "holdfast.1".
  RoffPage(std::string_view name, std::string_view about);

  void Section(std::string_view heading) override;
  void Subsection(std::string_view heading) override;
  void Paragraph(std::string_view text) override;
  void Item(std::string_view term, std::string_view text) override { Entry(term, "", text, {}); }
  void Entry(std::string_view name, std::string_view arguments, std::string_view text,
             const Facts& facts) override;
  // Lines as they are.
  void Example(std::string_view text);

  std::string Take() { return std::move(out_); }

 private:
  std::string out_;
};

// It has a list of its sections before the first one.
class MarkdownPage final : public Page {
 public:
  // `opening` is Markdown already, so that it can have links.
  MarkdownPage(std::string_view title, std::string_view opening);

  void Section(std::string_view heading) override;
  void Subsection(std::string_view heading) override;
  void Paragraph(std::string_view text) override;
  void Item(std::string_view term, std::string_view text) override;
  void Entry(std::string_view name, std::string_view arguments, std::string_view text,
             const Facts& facts) override;

  std::string Take();

 private:
  std::string head_;  // up to the first section
  std::string contents_;
  std::string sections_;
};

}  // namespace holdfast::server
